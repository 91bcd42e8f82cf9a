#!/usr/bin/env node
// Audits HTML files as the browser tests do, or takes a screenshot of one.

import { parseArgs } from "node:util";
import { DESKTOP, PHONE, SCHEMES, audit, launch, open, unfold } from "./audit.js";

const USAGE = `usage: page.js audit FILE... [--width PX] [--scheme light|dark]
       page.js screenshot FILE PNG [--width PX] [--scheme light|dark] [--scale N]
                                   [--full | --element SELECTOR] [--unfold] [--no-scripts]
An audit covers both schemes at ${PHONE} and ${DESKTOP} px; a screenshot is the first screen, light, at ${DESKTOP} px.`;

const [text, flag] = [{ type: "string" }, { type: "boolean" }];
const { values: options, positionals: [command, ...files] } = parseArgs({
  allowPositionals: true,
  options: { width: text, scheme: text, scale: text, element: text, full: flag, unfold: flag, "no-scripts": flag, help: flag },
});

async function auditFiles(browser) {
  for (const file of files) {
    for (const width of options.width ? [Number(options.width)] : [PHONE, DESKTOP]) {
      const { page, errors } = await open(browser, file, { width });
      const problems = [...(await audit(page, options.scheme && [options.scheme])), ...errors];
      console.log([`${file}, ${width} px: ${problems.length ? "FAILED" : "ok"}`, ...problems].join("\n  "));
      if (problems.length) process.exitCode = 1;
      await page.close();
    }
  }
}

async function screenshot(browser) {
  const [file, path] = files;
  const { width = DESKTOP, scale = 1, scheme } = options;
  const { page } = await open(browser, file, { width: Number(width), scale: Number(scale), scheme, scripts: !options["no-scripts"] });
  if (options.unfold) await unfold(page);
  const part = options.element ? await page.$(options.element) : page;
  if (!part) throw new Error(`${file} has no element ${options.element}`);
  await part.screenshot({ path, fullPage: options.full });
}

const run = { audit: files.length > 0 && auditFiles, screenshot: files.length === 2 && screenshot }[command];
if (!run || options.help || !SCHEMES.includes(options.scheme ?? "light")) {
  console.error(USAGE);
  process.exit(64);
}
const browser = await launch();
await run(browser).finally(() => browser.close());
