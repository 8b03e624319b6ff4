// Refreshes pages, and continues searches. Each page also works without this script.
//
// The script only moves elements that the server has made. It never reads a record or an offset,
// so it cannot round a number or turn text into markup.

const REFRESH_MS = 5000;
const TAIL_MS = 1000;
const RETRY_MS = 3000;
const FAILURES_MAX = 3;
const ANSWER_MS_MAX = 40000;

// A search continues by itself until it has found this many records.
const SEARCH_RECORDS = 50;

// A tail forgets older records.
const TAIL_RECORDS_MAX = 500;

/** @param {string} id */
const byId = (id) => document.getElementById(id);

/**
 * Waits for a time, and then until the person can see the page.
 * @param {number} ms
 */
async function wait(ms) {
  await new Promise((resolve) => setTimeout(resolve, ms));
  while (document.hidden) {
    await new Promise((resolve) => {
      document.addEventListener("visibilitychange", resolve, { once: true });
    });
  }
}

// The time of the newest content of this page.
let loadedAt = new Date();

/** Takes back each claim that all is well, because nobody knows that any more. */
function showUnknown() {
  const verdict = byId("verdict");
  if (verdict) {
    const [title, detail] = [document.createElement("h2"), document.createElement("p")];
    title.textContent = "The state is unknown";
    detail.textContent = `The last update was at ${timeOfUpdate()}.`;
    verdict.className = "neutral";
    verdict.replaceChildren(title, detail);
  }
  document.querySelectorAll(".badge.good").forEach((it) => it.classList.replace("good", "neutral"));
}

const timeOfUpdate = () => `${loadedAt.toISOString().slice(0, 19).replace("T", " ")} UTC`;

/**
 * Loads a page of the console. After a failure it shows the reason, and returns null.
 * @param {string} url
 * @param {boolean} isBackground Such a request does not keep the login alive.
 */
async function load(url, isBackground) {
  let page = null;
  let problem = "The console does not answer.";
  try {
    const response = await fetch(url, {
      headers: isBackground ? { "X-Background": "1" } : {},
      signal: AbortSignal.timeout(ANSWER_MS_MAX),
    });
    const loaded = new DOMParser().parseFromString(await response.text(), "text/html");
    if (response.redirected) {
      problem = "Your login has ended.";
      location.reload();
    } else if (response.ok) {
      page = loaded;
      loadedAt = new Date();
    } else {
      problem = loaded.querySelector(".finding > div > :last-child")?.textContent ?? problem;
    }
  } catch {
    // The first text of `problem` describes this case.
  }
  const stale = byId("stale");
  if (stale) {
    stale.hidden = page !== null;
    stale.textContent = page ? "" : `This page is not up to date. ${problem}`;
  }
  if (!page && byId("live")) showUnknown();
  return page;
}

/**
 * Takes the content of a newer page, and keeps the focus and the positions of tables.
 * @param {Document | null} page
 */
function replaceContent(page) {
  const [old, fresh] = [byId("content"), page?.getElementById("content")];
  if (!old || !fresh || old.isEqualNode(fresh)) return;
  /** @param {Element} it */
  const name = (it) => it.getAttribute("href") ?? it.getAttribute("aria-label");
  const focused = old.querySelector(":focus");
  const positions = [...old.querySelectorAll(".scroll")].map((it) => it.scrollLeft);
  old.replaceWith(fresh);
  fresh.querySelectorAll(".scroll").forEach((it, index) => it.scrollTo(positions[index] ?? 0, 0));
  const stops = [...fresh.querySelectorAll("a, .scroll")];
  const same = focused && stops.find((it) => name(it) === name(focused));
  if (same instanceof HTMLElement) same.focus({ preventScroll: true });
}

/**
 * Makes a button pause and resume. The result tells whether it is paused.
 * @param {HTMLElement} button
 */
function pauseWith(button) {
  let isPaused = false;
  button.addEventListener("click", () => {
    isPaused = !isPaused;
    button.textContent = isPaused ? "Resume updates" : "Pause updates";
  });
  return () => isPaused;
}

/** @param {HTMLElement} button */
async function refresh(button) {
  const isPaused = pauseWith(button);
  button.hidden = false;
  for (;;) {
    await wait(REFRESH_MS);
    if (!isPaused() && !getSelection()?.toString()) replaceContent(await load(location.href, true));
  }
}

/** @param {HTMLElement} link */
async function loadFigures(link) {
  link.hidden = true;
  byId("main")?.setAttribute("aria-busy", "true");
  const page = await load(link.getAttribute("href") ?? "", true);
  replaceContent(page);
  link.hidden = page !== null;
  byId("main")?.removeAttribute("aria-busy");
}

/**
 * Adds the records, the warnings and the progress of the next step to this page.
 * @param {Document} page
 * @param {HTMLElement} list
 * @param {HTMLElement} more
 */
function addStep(page, list, more) {
  const records = page.querySelectorAll(".record");
  if (list.dataset.mode === "tail") {
    list.prepend(...records);
    [...list.children].slice(TAIL_RECORDS_MAX).forEach((it) => it.remove());
  } else {
    list.append(...records);
  }
  const known = [...document.querySelectorAll("#warnings p")];
  const warnings = [...page.querySelectorAll("#warnings p")];
  byId("warnings")?.append(...warnings.filter((it) => !known.some((old) => old.isEqualNode(it))));
  const progress = page.getElementById("progress");
  if (progress && !progress.isEqualNode(byId("progress"))) {
    byId("progress")?.replaceChildren(...progress.childNodes);
  }
  const next = page.getElementById("more")?.getAttribute("href");
  if (next) more.setAttribute("href", next);
  else more.parentElement?.remove();
}

/** @param {HTMLElement} more The link to the next step. */
function followRecords(more) {
  const [list, button] = [byId("records"), byId("follow")];
  if (!list || !button) return;
  const isTail = list.dataset.mode === "tail";
  const isPaused = pauseWith(button);

  /** @param {number} wanted The number of records at which the steps end. */
  const run = async (wanted) => {
    more.setAttribute("aria-disabled", "true");
    button.hidden = false;
    let failures = 0;
    while (more.isConnected && list.childElementCount < wanted && failures < FAILURES_MAX) {
      if (isTail || isPaused()) await wait(TAIL_MS);
      if (isPaused()) continue;
      const page = await load(more.getAttribute("href") ?? "", isTail);
      failures = page || isTail ? 0 : failures + 1;
      if (page) addStep(page, list, more);
      else await wait(RETRY_MS);
    }
    button.hidden = true;
    more.removeAttribute("aria-disabled");
  };

  more.addEventListener("click", (event) => {
    event.preventDefault();
    if (!more.hasAttribute("aria-disabled")) void run(list.childElementCount + 1);
  });
  more.hidden = isTail;
  if (list.dataset.mode !== "browse") void run(isTail ? Infinity : SEARCH_RECORDS);
}

/** @param {HTMLElement} button */
function offerCopy(button) {
  const command = document.querySelector(".command");
  const text = command?.textContent ?? "";
  // Each option gets a box, so that no line ends between its dashes.
  command?.replaceChildren();
  for (const textContent of text.split(/(?<= )(?=--)/)) {
    command?.append(Object.assign(document.createElement("span"), { textContent }));
  }
  button.hidden = !isSecureContext;
  button.addEventListener("click", () => {
    navigator.clipboard.writeText(text).then(
      () => (button.textContent = "Copied"),
      () => (button.textContent = "Not copied"),
    );
  });
}

/**
 * A double click must not produce two records.
 * @param {HTMLElement} button
 */
function confirmOnce(button) {
  addEventListener("submit", () => button.setAttribute("disabled", ""));
  addEventListener("pageshow", () => button.removeAttribute("disabled"));
}

/**
 * The key "/" moves the focus to the search.
 * @param {HTMLElement} input
 */
function offerShortcut(input) {
  addEventListener("keydown", (event) => {
    if (event.key !== "/" || document.activeElement?.matches("input, textarea, select")) return;
    event.preventDefault();
    input.focus();
  });
}

const behaviours = {
  live: refresh,
  figures: loadFigures,
  more: followRecords,
  copy: offerCopy,
  confirm: confirmOnce,
  q: offerShortcut,
};
for (const [id, start] of Object.entries(behaviours)) {
  const element = byId(id);
  if (element) void start(element);
}
