#!/bin/bash
# The broker reads the variables and formats its log directory itself.
