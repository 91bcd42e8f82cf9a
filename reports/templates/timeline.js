// The timeline's cursor and zoom. Times are in milliseconds; timeline.css turns them into positions.

const timeline = document.querySelector(".timeline");
const all = (selector, parent = timeline) => [...parent.querySelectorAll(selector)];
const read = (element, name) => Number(element.style.getPropertyValue(name));
const clamp = (value, low, high) => Math.max(low, Math.min(high, value));

const START = read(timeline, "--from");
const WHOLE = read(timeline, "--span");
const END = START + WHOLE;
// Browsers limit the width of an element.
const SPAN_MIN = Math.max(200, END / 5000);
const TICK_STEPS = [0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600, 7200, 14400, 43200].map((s) => s * 1000);
const DAY = 86400000;
// A shorter drag is a click.
const DRAG_PX_MIN = 6;
// A short band is drawn this wide.
const BAND_PX_MIN = 3;

let from = START;
let span = WHOLE;
let cursor = null;

const box = () => timeline.querySelector(".ruler").getBoundingClientRect();
const shareAt = (x) => clamp((x - box().left) / box().width, 0, 1);
const timeAt = (x) => from + shareAt(x) * span;

function place(element, begin, end = begin) {
  element.hidden = begin === null;
  element.style.setProperty("--a", Math.min(begin, end));
  element.style.setProperty("--b", Math.max(begin, end));
  return element;
}

// Like the other times of the page: 2.45 s, 1m31s, 2h05m.
function clock(time) {
  const rounded = Math.round(time / 10) * 10;
  const [hours, minutes, seconds] = [Math.floor(rounded / 3600000), Math.floor(rounded / 60000) % 60, (rounded % 60000) / 1000];
  const padded = (number) => (number >= 10 ? "" : "0") + number;
  if (hours) return `${hours}h${padded(minutes)}m${seconds ? `${padded(seconds)}s` : ""}`;
  return minutes ? `${minutes}m${padded(seconds)}s` : `${seconds} s`;
}

// The cursor

// Returns a function that describes a track at a time.
function reader(view) {
  const buckets = view.querySelector(".buckets");
  if (buckets) {
    const values = buckets.dataset.values.split("|");
    return (time) => values[Math.floor((time / read(buckets, "--b")) * values.length)] ?? "";
  }
  const bands = all("i", view).map((band) => ({ begin: read(band, "--a"), end: read(band, "--b"), text: band.title }));
  // The value at the cursor replaces the tooltip.
  all("i", view).forEach((band) => band.removeAttribute("title"));
  return (time, shortest) => {
    const covering = bands.filter(({ begin, end, text }) => text && time >= begin && Math.max(end, begin + shortest) > time);
    return covering.map(({ text }) => text).join(" · ");
  };
}

const readouts = all(".overlay, .view").map((parent) => ({
  describe: parent.matches(".view") ? reader(parent) : clock,
  element: parent.appendChild(Object.assign(document.createElement("div"), { className: "value" })),
}));

function setCursor(time) {
  cursor = time === null ? null : clamp(time, from, from + span);
  const { width } = box();
  all(".cursor").forEach((line) => place(line, cursor));
  for (const { element, describe } of readouts) {
    element.textContent = cursor === null ? "" : describe(cursor, (BAND_PX_MIN * span) / width);
  }
  const x = ((cursor - from) / span) * width;
  const lefts = readouts.map(({ element: { offsetWidth } }) => (x + 6 + offsetWidth > width ? Math.max(0, x - 6 - offsetWidth) : x + 6));
  readouts.forEach(({ element }, index) => (element.style.left = `${lefts[index]}px`));
}

// For screen readers.
function announce(lanes) {
  const words = all("figcaption b, .track-label, .value", lanes).map((element) => element.textContent);
  timeline.querySelector("output").textContent = cursor === null ? "" : words.filter(Boolean).join(", ");
}

// Zoom

function ticks() {
  const step = TICK_STEPS.find((step) => step * 10 > span) ?? Math.ceil(span / 10 / DAY) * DAY;
  const labels = [];
  for (let time = Math.ceil(from / step) * step; from + span >= time; time += step) {
    labels.push(place(Object.assign(document.createElement("span"), { textContent: clock(time) }), time));
  }
  return labels;
}

// Shows `length`, with `time` at this share of the width.
function show(length, time, share = 0) {
  span = clamp(length, SPAN_MIN, WHOLE);
  from = clamp(time - share * span, START, END - span);
  timeline.style.setProperty("--from", from);
  timeline.style.setProperty("--span", span);
  all(".ticks").forEach((axis) => axis.replaceChildren(...ticks()));
  const disabled = { earlier: from === START, later: from === END - span, in: span === SPAN_MIN, out: span === WHOLE, all: span === WHOLE };
  all("button").forEach((button) => button.setAttribute("aria-disabled", disabled[button.name]));
  setCursor(cursor);
}

function zoom(factor, time = cursor ?? from + span / 2) {
  show(span / factor, time, (time - from) / span);
}

// Moves the cursor, and the view if the cursor would leave it.
function moveTo(time) {
  show(span, clamp(from, time - span, time));
  setCursor(time);
}

// Input

const BUTTONS = {
  earlier: () => show(span, from - span / 2),
  later: () => show(span, from + span / 2),
  in: () => zoom(2),
  out: () => zoom(0.5),
  all: () => show(WHOLE, START),
};
const KEYS = {
  ArrowLeft: (step) => moveTo((cursor ?? from + span) - step),
  ArrowRight: (step) => moveTo((cursor ?? from) + step),
  Home: () => moveTo(START),
  End: () => moveTo(END),
  Escape: () => setCursor(null),
  "+": BUTTONS.in,
  "=": BUTTONS.in,
  "-": BUTTONS.out,
  0: BUTTONS.all,
};

// The pointers that are down: the time at which each went down, and its present position.
const pointers = new Map();
const select = (begin, end) => all(".selection").forEach((selection) => place(selection, begin, end));

// Keeps the same times under both fingers.
function pinch([one, two]) {
  const length = (two.time - one.time) / (shareAt(two.x) - shareAt(one.x));
  cursor = null;
  if (length > 0) show(length, (one.time + two.time) / 2, shareAt((one.x + two.x) / 2));
}

const LISTENERS = {
  pointerdown({ button, pointerId, clientX, currentTarget }) {
    if (button !== 0) return;
    currentTarget.setPointerCapture(pointerId);
    pointers.forEach((pointer) => (pointer.time = timeAt(pointer.x)));
    pointers.set(pointerId, { time: timeAt(clientX), x: clientX });
    setCursor(timeAt(clientX));
  },
  pointermove({ pointerId, pointerType, clientX }) {
    const pointer = pointers.get(pointerId);
    if (pointer) pointer.x = clientX;
    if (pointers.size > 1) return pinch(pointers.values());
    setCursor(timeAt(clientX));
    if (pointer && pointerType !== "touch") select(pointer.time, cursor);
  },
  pointerup({ pointerId, pointerType, clientX }) {
    if (!pointers.has(pointerId) || pointerType === "touch") return;
    const [begin, end] = [pointers.get(pointerId).time, timeAt(clientX)];
    const length = Math.abs(end - begin);
    if ((length / span) * box().width >= DRAG_PX_MIN) show(length, (begin + end) / 2, 0.5);
    setCursor(timeAt(clientX));
  },
  lostpointercapture({ pointerId }) {
    pointers.delete(pointerId);
    select(null);
  },
  // The finger scrolls the page.
  pointercancel: () => setCursor(null),
  pointerleave: ({ pointerType }) => pointerType === "touch" || setCursor(null),
  dblclick: BUTTONS.all,
  // Touchpads report a pinch as the wheel with Ctrl. The wheel alone scrolls the page.
  wheel(event) {
    if (event.ctrlKey) zoom(Math.exp(clamp(-event.deltaY / 100, -0.5, 0.5)), timeAt(event.clientX));
    else if (Math.abs(event.deltaX) > Math.abs(event.deltaY)) show(span, from + (event.deltaX / box().width) * span);
    else return;
    event.preventDefault();
  },
  keydown(event) {
    if (!KEYS[event.key] || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    KEYS[event.key](span / (event.shiftKey ? 10 : 100));
    announce(event.currentTarget);
  },
};

for (const lanes of all(".lanes")) {
  lanes.tabIndex = 0;
  Object.entries(LISTENERS).forEach(([type, listener]) => lanes.addEventListener(type, listener, { passive: false }));
}
all("button").forEach((button) => button.addEventListener("click", BUTTONS[button.name]));
document.addEventListener("pointerdown", ({ target }) => timeline.contains(target) || setCursor(null));
timeline.querySelector(".controls").hidden = false;
BUTTONS.all();
