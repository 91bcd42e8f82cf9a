// Tests of the pages that ../rendering/browser.rs has written into the working directory.

import assert from "node:assert/strict";
import { test } from "node:test";
import { DESKTOP, PHONE, audit, launch, layoutProblems, open, unfold } from "./audit.js";

// The run of lost.html takes 10 s, and loses records from 1 s to 4.3 s.
const RUN_MS = 10_000;
const browser = await launch();

function onPage(name, file, options, body) {
  return test(name, async () => {
    const { page, errors } = await open(browser, file, options);
    await body(page).finally(() => page.close());
    assert.deepEqual(errors, []);
  });
}

const boxOf = async (page, selector) => (await page.$(selector)).boundingBox();
const textOf = (page, selector) => page.$$eval(selector, (all) => all.map((one) => one.textContent).join(" "));

// The point at this share of the timeline's width.
async function pointAt(page, share) {
  const { x, y, width, height } = await boxOf(page, "#lane-availability .view");
  return [x + share * width, y + height / 2];
}

// Measures what is drawn: a band and a curve must both be where this range of time puts them.
async function assertShows(page, fromMs, toMs) {
  const view = await boxOf(page, "#lane-lost .view");
  for (const [selector, beginMs, endMs] of [["#lane-lost i", 1000, 4300], ["#lane-availability svg", 0, RUN_MS]]) {
    const { x, width } = await boxOf(page, selector);
    const shown = [view.x, view.x + view.width].map((edge) => beginMs + ((edge - x) / width) * (endMs - beginMs));
    assert.ok(Math.abs(shown[0] - fromMs) < 50 && Math.abs(shown[1] - toMs) < 50, `${selector} shows ${shown}, not ${fromMs},${toMs}`);
  }
}

for (const file of ["held.html", "lost.html", "mirror.html", "program.html", "nights.html", "comparison.html", "audit.html"]) {
  for (const width of [PHONE, DESKTOP]) {
    await onPage(`${file} at ${width} px, light and dark`, file, { width }, async (page) => assert.deepEqual(await audit(page), []));
  }
}

await onPage("the audit finds each kind of problem", "nights.html", {}, async (page) => {
  await page.$eval("body", (body) => {
    body.innerHTML = `<p class="verdict" style="width:2000px;height:900px;color:#ccc">pale</p><p style="color:#333">dark</p>
      <svg viewBox="0 0 9000 50"><text y="20">small</text></svg>`;
  });
  const problems = (await audit(page)).join("\n");
  [/below the first screen/, /shows no figure/, /sideways/, /"small" is/, /light: color-contrast/, /dark: color-contrast/].forEach((one) => assert.match(problems, one));
});

await onPage("a mouse moves the cursor in all lanes, and zooms", "lost.html", {}, async (page) => {
  await unfold(page);
  await page.hover("#lane-availability");
  await page.mouse.move(...(await pointAt(page, 0.16)));
  assert.match(await textOf(page, ".overlay .value"), /^1\.6 s/);
  assert.match(await textOf(page, "#lane-lost .value"), /20,721 lost in 3 partitions/);
  assert.equal(await textOf(page, "#lane-availability .curves .value"), "1,817 in time, 6 late, 6 indeterminate, 6 failed");
  assert.equal((await textOf(page, "#lane-faults .value")).trim(), "fault 2: kill leader at 1.4 s, for 400 ms");
  assert.match(await textOf(page, "#lane-latency .value"), /^median 62 ms/);
  await page.mouse.down();
  await page.mouse.move(...(await pointAt(page, 0.36)));
  await page.mouse.up();
  await assertShows(page, 1600, 3600);
  assert.match(await textOf(page, ".ticks span"), /2 s .*2\.\d s .*3 s/);
  await page.click("button[name=later]");
  await assertShows(page, 2600, 4600);
  await page.click("button[name=all]");
  await assertShows(page, 0, RUN_MS);
});

await onPage("a keyboard moves the cursor, and zooms", "lost.html", {}, async (page) => {
  await page.focus("button[name=all]");
  for (const key of ["Tab", ...Array(20).fill("ArrowRight"), "+"]) await page.keyboard.press(key);
  assert.match(await textOf(page, "output"), /^2 s, .*Lost records, 20,721 lost/);
  await assertShows(page, 1000, 6000);
  await page.keyboard.press("End");
  await assertShows(page, 5000, RUN_MS);
  await page.keyboard.press("0");
  await assertShows(page, 0, RUN_MS);
});

await onPage("one finger sets the cursor, and two zoom", "lost.html", { width: PHONE, hasTouch: true }, async (page) => {
  await page.$eval("#lane-availability", (lane) => lane.scrollIntoView());
  const one = await page.touchscreen.touchStart(...(await pointAt(page, 0.3)));
  await page.waitForSelector("#lane-lost .value:not(:empty)");
  const two = await page.touchscreen.touchStart(...(await pointAt(page, 0.7)));
  await one.move(...(await pointAt(page, 0.1)));
  await two.move(...(await pointAt(page, 0.9)));
  await one.end();
  await two.end();
  await assertShows(page, 2500, 7500);
});

await onPage("the page is complete without scripts", "lost.html", { scripts: false }, async (page) => {
  assert.equal(await boxOf(page, ".controls"), null);
  await assertShows(page, 0, RUN_MS);
  assert.deepEqual(await layoutProblems(page), []);
  const visible = await page.$eval(".timeline", (timeline) => timeline.innerText);
  ["20,721 lost", "kill", "4 s", "Offline partitions"].forEach((words) => assert.ok(visible.includes(words), words));
});

await browser.close();
