// The menu, heading links, copy buttons, drawing sizes, and switching pages and languages.

const { root, language, copy, copied } = document.body.dataset;

const menu = document.querySelector(".menu");
if (matchMedia("(max-width: 60rem)").matches) menu.open = false;

// The menu scrolls independently and starts centred on the current page.
const nav = menu.querySelector("nav"), current = nav.querySelector("[aria-current]");
if (current) nav.scrollTop = current.offsetTop - nav.clientHeight / 2;

// A drawing shrinks to no less than 70% of its size, so that its text stays readable. Beyond that,
// it scrolls. A chart always fits, because a number that the edge cuts off would read as another.
addEventListener("load", () => {
  for (const image of document.querySelectorAll("main img[src$='.svg']:not([src*='charts/'])")) image.style.minWidth = `${image.naturalWidth * .7}px`;
  // Only focusable elements can be scrolled with the keyboard.
  for (const block of document.querySelectorAll("main :is(pre, table, .drawing, p:has(img))")) {
    if (block.scrollWidth > block.clientWidth) block.tabIndex = 0;
  }
});

const headings = [...document.querySelectorAll("main :is(h2, h3, h4)[id]")];
const hasBegun = (heading) => heading?.checkVisibility() && heading.getBoundingClientRect().top < innerHeight / 3;

// sectionBeingRead returns the heading that a link has brought to the top of the window, or else
// the last one that has begun.
function sectionBeingRead() {
  const isAtTop = (heading) => hasBegun(heading) && heading.matches(":target") && heading.getBoundingClientRect().top > 0;
  return headings.find(isAtTop) ?? (scrollY > 0 ? headings.findLast(hasBegun) : undefined);
}

// The menu highlights the section being read.
const sectionLinks = [...nav.querySelectorAll(".sections a")];
addEventListener("scroll", () => {
  const reading = sectionLinks.findLast((link) => hasBegun(document.getElementById(link.getAttribute("href").slice(1))));
  for (const link of sectionLinks) link.classList.toggle("reading", link === reading);
}, { passive: true });

for (const heading of document.querySelectorAll("main :is(h2, h3, h4)[id]:not(:has(a))")) {
  const link = document.createElement("a");
  link.className = "anchor";
  link.href = "#" + heading.id;
  link.append(...heading.childNodes);
  heading.append(link);
}

// copyButton returns a button that copies the text of some parts of a code block, one per line.
function copyButton(label, parts) {
  const button = document.createElement("button");
  button.textContent = label;
  button.onclick = async () => {
    const lines = parts.map((part) => part.cloneNode(true));
    for (const lineNumber of lines.flatMap((line) => [...line.querySelectorAll(".ln")])) lineNumber.remove();
    await copyText(lines.map((line) => line.textContent).join("\n").trimEnd());
    button.textContent = copied;
    setTimeout(() => { button.textContent = label; }, 2000);
  };
  return button;
}

// copyText puts text on the clipboard. A page that is served over plain HTTP from another machine
// has no navigator.clipboard, so it needs the older command.
async function copyText(text) {
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    document.addEventListener("copy", (event) => {
      event.clipboardData.setData("text/plain", text);
      event.preventDefault();
    }, { once: true });
    document.execCommand("copy");
  }
}

// In a transcript, a button copies only what is typed. Each turn at a terminal is a block of its own.
for (const code of document.querySelectorAll("main pre")) {
  const frame = document.createElement("div"), typed = [...code.querySelectorAll("kbd")];
  const name = typed[0]?.dataset.terminal;
  const label = code.closest(".turns") ? `${copy} ${name ? name + ">" : "$"}` : copy;
  frame.className = "code";
  code.replaceWith(frame);
  frame.append(code, copyButton(label, typed.length > 0 ? typed : [code]));
}

// A link may point to a line in a solution, which the page shows only after the reader confirms.
document.querySelector(".spoiler")?.addEventListener("toggle", () => document.querySelector(":target")?.scrollIntoView());

// A link to this page in another language keeps the run in view, or else the section being read.
const versions = [...document.querySelectorAll("a.language")].map((link) => link.pathname);
for (const link of document.querySelectorAll("a[href]")) {
  if (!versions.includes(link.pathname)) continue;
  link.onpointerdown = link.onclick = () => {
    const isInView = ({ top, bottom }) => top < innerHeight && bottom > 0;
    const played = boards.filter(({ address, figure }) => address && figure.matches(".playing, .challenge"));
    const run = played.find(({ figure }) => isInView(figure.getBoundingClientRect()));
    link.hash = run?.address ?? (headings.length === 0 ? location.hash : sectionBeingRead()?.id ?? "");
  };
}

// The arrow keys turn the page, unless they have another job: with a modifier, in a selection, or
// on an element that has the focus.
document.addEventListener("keydown", (event) => {
  const link = { ArrowLeft: "a[rel=prev]", ArrowRight: "a[rel=next]" }[event.key];
  const isModified = event.shiftKey || event.ctrlKey || event.metaKey || event.altKey;
  if (link && !isModified && getSelection().isCollapsed && event.target.matches("body, main")) document.querySelector(link)?.click();
});

