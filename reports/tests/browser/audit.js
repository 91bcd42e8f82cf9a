// Opens a page in Chromium, and finds what makes it hard to read.

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { pathToFileURL } from "node:url";
import axe from "axe-core";
import puppeteer from "puppeteer-core";

export const PHONE = 390;
export const DESKTOP = 1280;
export const SCHEMES = ["light", "dark"];
const HEIGHT = 800;
const TEXT_PX_MIN = 11;
const WCAG_AA = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"];
const COLOUR_RULES = ["color-contrast", "link-in-text-block"];

export function launch() {
  const executablePath = process.env.PATH.split(delimiter).map((directory) => join(directory, "chromium")).find(existsSync);
  if (!executablePath) throw new Error("chromium is not in the PATH; install it");
  // The sandbox does not start as root or in most containers. With a pipe, Chromium exits when this process does.
  const args = ["--no-sandbox", "--disable-gpu", "--host-resolver-rules=MAP * ~NOTFOUND", "--font-render-hinting=none"];
  return puppeteer.launch({ executablePath, args, pipe: true, timeout: 0 });
}

// `errors` collects those of scripts, and violations of the content security policy.
export async function open(browser, file, { width = DESKTOP, scheme = "light", scripts = true, hasTouch = false, scale = 1 } = {}) {
  const page = await browser.newPage();
  const errors = [];
  page.setDefaultTimeout(120_000);
  page.on("pageerror", (error) => errors.push(error.message));
  page.on("console", (message) => message.type() === "error" && errors.push(message.text()));
  await page.setJavaScriptEnabled(scripts);
  await page.setViewport({ width, height: HEIGHT, hasTouch, deviceScaleFactor: scale });
  await prefer(page, scheme);
  await page.goto(pathToFileURL(file).href);
  return { page, errors };
}

function prefer(page, scheme) {
  return page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: scheme }]);
}

export function unfold(page) {
  return page.$$eval("details", (all) => all.forEach((details) => (details.open = true)));
}

// All problems of a page, one line each. It unfolds the page.
export async function audit(page, schemes = SCHEMES) {
  const problems = await layoutProblems(page);
  await page.evaluate(axe.source);
  for (const scheme of schemes) {
    await prefer(page, scheme);
    // Schemes differ only in their colours.
    const found = await page.evaluate(violations, scheme === schemes[0] ? WCAG_AA : COLOUR_RULES);
    problems.push(...found.map((violation) => `${scheme}: ${violation}`));
  }
  return problems;
}

// It unfolds the page, and also works without scripts.
export async function layoutProblems(page) {
  const first = await page.evaluate(outsideFirstScreen, page.viewport().width >= DESKTOP);
  await unfold(page);
  return [...first, ...(await page.evaluate(sidewaysScroll)), ...(await page.evaluate(smallText, TEXT_PX_MIN))];
}

// The functions below run in the page.

async function violations(runOnly) {
  // Further rows of a table of numbers look the same, and would take most of the time.
  document.querySelectorAll(".scroll tr:nth-child(n+16)").forEach((row) => row.remove());
  const { violations } = await window.axe.run({ runOnly, resultTypes: ["violations"], preload: false });
  return violations.map(({ id, nodes }) => `${id} (${nodes.length} times): ${nodes[0].target}: ${nodes[0].failureSummary.replace(/\s+/g, " ")}`);
}

// On a phone, only the answer has to fit.
function outsideFirstScreen(withPicture) {
  // The first entry whose first element exists: the page of a program, of a mirror, or of another run.
  const ofRuns = [[".by-fault"], [".figures", ".lane"], [".lane", "#lane-lost", "#lane-availability", "#lane-faults"]];
  const pictures = ofRuns.find(([first]) => document.querySelector(first)) ?? ["figure, .heat, .matrix"];
  return [".verdict", ...(withPicture ? pictures : [])].flatMap((selector) => {
    const box = document.querySelector(selector)?.getBoundingClientRect();
    if (!box?.height) return [`the page shows no ${selector}`];
    return box.bottom > innerHeight ? [`${selector} ends at ${Math.round(box.bottom)} px, below the first screen`] : [];
  });
}

function sidewaysScroll() {
  const { scrollWidth, clientWidth } = document.documentElement;
  if (scrollWidth <= clientWidth) return [];
  const widest = [...document.querySelectorAll("body *")].find((one) => Math.abs(one.getBoundingClientRect().right - scrollWidth) < 1);
  return [`the page scrolls sideways, to ${scrollWidth} px: ${widest?.outerHTML.slice(0, 120) ?? "a line of text"}`];
}

function smallText(minimumPx) {
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const { data, parentElement } = texts.currentNode;
    if (!data.trim() || !parentElement.checkVisibility()) continue;
    // A viewBox scales the text of a drawing.
    const { a, b } = parentElement.getScreenCTM?.() ?? { a: 1, b: 0 };
    const sizePx = parseFloat(getComputedStyle(parentElement).fontSize) * Math.hypot(a, b);
    if (sizePx < minimumPx) return [`"${data}" is ${sizePx.toFixed(1)} px high, less than ${minimumPx} px`];
  }
  return [];
}
