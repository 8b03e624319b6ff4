// Headless Chromium, and a tab that collects everything that a page must never do.

import fs from "node:fs";
import path from "node:path";

import { chromium } from "playwright-core";

import { PASSWORD } from "./cluster.js";
import { PATIENCE_MS } from "./wait.js";

/** Starts the program in `CHROMIUM`, or the first Chromium on the PATH. */
export function launch() {
  const folders = (process.env.PATH ?? "").split(path.delimiter);
  const names = ["chromium", "chromium-browser", "google-chrome"];
  const files = names.flatMap((name) => folders.map((folder) => path.join(folder, name)));
  const executablePath = process.env.CHROMIUM ?? files.find((file) => fs.existsSync(file));
  if (!executablePath) throw new Error("please install Chromium, or set CHROMIUM to its path");
  // Only the proxy's name resolves, so neither a page nor Chromium itself reaches another host.
  const offline =
    "--host-resolver-rules=MAP proxy.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1";
  const args = [offline, "--no-proxy-server", "--disable-gpu", "--disable-quic"];
  return chromium.launch({ executablePath, args });
}

/**
 * A path of the console with its query.
 * @param {string} route
 * @param {Record<string, string>} parameters
 */
export function link(route, parameters) {
  return `${route}?${new URLSearchParams(parameters)}`;
}

/** A tab with its own cookies. */
export class Tab {
  /**
   * Script errors, policy violations, dialogs, failed resources and requests to other hosts.
   * @type {string[]}
   */
  faults = [];

  /**
   * @param {import("playwright-core").Browser} browser
   * @param {string} url of the console
   * @param {import("playwright-core").BrowserContextOptions} [options]
   */
  static async open(browser, url, options) {
    const context = await browser.newContext({ baseURL: url, reducedMotion: "reduce", ...options });
    context.setDefaultTimeout(PATIENCE_MS);
    await context.addInitScript(() => {
      document.addEventListener("securitypolicyviolation", (event) => {
        console.error(`policy violation: ${event.violatedDirective}`);
      });
    });
    return new Tab(await context.newPage(), url);
  }

  /**
   * @param {import("playwright-core").Page} page
   * @param {string} url of the console
   */
  constructor(page, url) {
    this.page = page;
    const note = (/** @type {string} */ fault) => this.faults.push(`${page.url()}: ${fault}`);
    page.on("pageerror", (error) => note(`script error: ${error.message}`));
    page.on("dialog", (dialog) => {
      note(`dialog: ${dialog.message()}`);
      void dialog.dismiss();
    });
    page.on("console", (message) => {
      // Chromium also logs the status of a page that is denied on purpose.
      const isStatus = message.text().includes("responded with a status of");
      if (message.type() === "error" && !isStatus) note(message.text());
    });
    page.on("request", (request) => {
      if (!request.url().startsWith(url)) note(`request to ${request.url()}`);
    });
    page.on("response", (response) => {
      const firstBad = response.request().isNavigationRequest() ? 500 : 400;
      if (response.status() >= firstBad) note(`${response.status()} for ${response.url()}`);
    });
  }

  /**
   * Opens a page, waits for its figures, and returns its HTTP status.
   * @param {string} address
   */
  async visit(address) {
    const response = await this.page.goto(address);
    await this.#settle();
    return response?.status();
  }

  /**
   * Fills the form of the login page.
   * @param {string} user
   */
  async logIn(user, password = PASSWORD) {
    await this.page.getByLabel("User", { exact: true }).fill(user);
    await this.page.getByLabel("Password", { exact: true }).fill(password);
    await this.press("Log in");
  }

  /**
   * Presses a button that leads to another page.
   * @param {string} name
   */
  press(name) {
    return this.follow(this.page.getByRole("button", { name, exact: true }));
  }

  /** @param {import("playwright-core").Locator} element a link or a button */
  async follow(element) {
    await Promise.all([this.page.waitForEvent("load"), element.click()]);
    await this.#settle();
  }

  /** The text of the page, also of its folded parts. */
  async text() {
    return (await this.page.locator("body").textContent()) ?? "";
  }

  #settle() {
    return this.page.locator("main:not([aria-busy=true])").waitFor();
  }
}
