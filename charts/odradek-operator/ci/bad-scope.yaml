# Refused with: scope
scope: Everywhere
