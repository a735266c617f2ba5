// Search, shortcuts, the menu, heading links, copy buttons and drawing sizes. The index is loaded
// on the first search, using a script element, because browsers don't let a page opened from disk
// fetch files.

const search = document.getElementById("search");
const results = document.getElementById("results");
const { root, language, copy, copied } = document.body.dataset;
const most = 12, mostOfOnePage = 2; // hits of a search

const menu = document.querySelector(".menu");
if (matchMedia("(max-width: 60rem)").matches) menu.open = false;

// The menu scrolls independently and starts centred on the current page.
const nav = menu.querySelector("nav"), current = nav.querySelector("[aria-current]");
if (current) nav.scrollTop = current.offsetTop - nav.clientHeight / 2;

// A drawing shrinks to no less than 70% of its size, so that its text stays readable. Beyond that,
// it scrolls.
addEventListener("load", () => {
  for (const image of document.querySelectorAll("main img[src$='.svg']")) image.style.minWidth = `${image.naturalWidth * .7}px`;
  // Only focusable elements can be scrolled with the keyboard.
  for (const block of document.querySelectorAll("main :is(pre, table, .drawing, p:has(img))")) {
    if (block.scrollWidth > block.clientWidth) block.tabIndex = 0;
  }
});

// The menu highlights the section being read.
const sectionLinks = [...nav.querySelectorAll(".sections a")];
addEventListener("scroll", () => {
  const hasBegun = (link) => document.getElementById(link.getAttribute("href").slice(1))?.getBoundingClientRect().top < innerHeight / 3;
  const reading = sectionLinks.findLast(hasBegun);
  for (const link of sectionLinks) link.classList.toggle("reading", link === reading);
}, { passive: true });

for (const heading of document.querySelectorAll("main :is(h2, h3, h4)[id]:not(:has(a))")) {
  const link = document.createElement("a");
  link.className = "anchor";
  link.href = "#" + heading.id;
  link.append(...heading.childNodes);
  heading.append(link);
}

for (const code of document.querySelectorAll("main pre")) {
  const frame = document.createElement("div"), button = document.createElement("button");
  frame.className = "code";
  button.textContent = copy;
  button.onclick = async () => {
    const text = code.cloneNode(true);
    for (const lineNumber of text.querySelectorAll(".ln")) lineNumber.remove();
    try {
      await navigator.clipboard.writeText(text.textContent.trimEnd());
      button.textContent = copied;
      setTimeout(() => { button.textContent = copy; }, 2000);
    } catch {
      getSelection().selectAllChildren(code); // the browser doesn't let the page copy, but the reader can
    }
  };
  code.replaceWith(frame);
  frame.append(code, button);
}

// A link may point to a line in a solution, which the page shows only after the reader confirms.
document.querySelector(".spoiler")?.addEventListener("toggle", () => document.querySelector(":target")?.scrollIntoView());

let loading;
function loadIndex() {
  loading ??= new Promise((done) => {
    const script = document.createElement("script");
    script.src = root + language + "search.js";
    script.onload = done;
    document.head.append(script);
  });
  return loading;
}

// wordsOf splits a query at spaces and between Chinese and other characters. Chinese has no spaces,
// so the browser finds the word boundaries.
function wordsOf(query) {
  const segmenter = new Intl.Segmenter("zh", { granularity: "word" });
  const runs = query.toLowerCase().match(/\p{Script=Han}+|[^\p{Script=Han}\s，。、？：]+/gu) ?? [];
  return runs.flatMap((run) => /\p{Script=Han}/u.test(run) ? [...segmenter.segment(run)].map((word) => word.segment) : run);
}

// termOf returns two patterns for a word or its full names. One matches anywhere and one at the
// start of a word, so that "lease" doesn't favour "release". Rare words weigh more than common
// ones.
function termOf(word) {
  const names = [word, ...abbreviations.get(word) ?? []].map((name) => name.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"));
  const anywhere = new RegExp(names.join("|"), "i");
  const atStart = new RegExp(names.map((name) => /^\w/.test(name) ? "\\b" + name : name).join("|"), "gi");
  const sections = searchIndex.filter((section) => anywhere.test(section.t)).length;
  return { anywhere, atStart, weight: Math.log(1 + searchIndex.length / (1 + sections)) };
}

// rank scores how well a section matches. A word counts most in the page title, then in the
// heading. Words count more if they appear together, as in the query. Zero means a word is missing.
function rank(section, terms, words) {
  const all = [section.p, section.h, section.t].join(" ");
  let sum = 0;
  for (const { anywhere, atStart, weight } of terms) {
    if (!anywhere.test(all)) return 0;
    const count = (text) => text.match(atStart)?.length ?? 0;
    const inTitle = count(section.p) > 0 ? (section.h ? 6 : 10) : 0; // a page begins with its subject
    const inHeading = count(section.h) > 0 ? 5 : 0;
    sum += weight * (.1 + inTitle + inHeading + Math.log2(1 + count(section.t)));
  }
  const together = words.length > 1 && all.toLowerCase().replaceAll(" ", "").includes(words.join(""));
  return together ? 1.5 * sum : sum;
}

async function show() {
  if (search.value.trim()) await loadIndex();
  const words = wordsOf(search.value); // the reader may have typed more meanwhile
  results.hidden = words.length === 0;
  if (results.hidden) return;
  const terms = words.map(termOf);
  const hits = {}; // by page
  const found = searchIndex
    .map((section) => ({ section, rank: rank(section, terms, words) }))
    .filter((f) => f.rank > 0)
    .sort((a, b) => b.rank - a.rank)
    .filter(({ section }) => {
      const [page] = section.u.split("#");
      hits[page] = (hits[page] ?? 0) + 1;
      return hits[page] <= mostOfOnePage;
    })
    .slice(0, most);
  results.replaceChildren(...found.map(({ section }) => {
    const item = document.createElement("li");
    const link = document.createElement("a");
    link.href = root + language + section.u;
    const at = Math.max(0, section.t.search(terms[0].anywhere) - 40);
    const excerpt = document.createElement("small");
    excerpt.textContent = section.t.slice(at, at + 140);
    link.append(section.h ? `${section.p} › ${section.h}` : section.p, excerpt);
    item.append(link);
    return item;
  }));
  if (found.length === 0) results.textContent = "–";
}

search.addEventListener("input", show);
search.addEventListener("focus", show);
// Close the list here, because a hit on the same page doesn't load a new page.
document.addEventListener("click", (event) => {
  if (event.target !== search) results.hidden = true;
});
document.addEventListener("keydown", (event) => {
  // An input method is handling the key. Safari signals this only through the key code.
  if (event.isComposing || event.keyCode === 229) return;
  if (event.key === "Escape") {
    search.value = "";
    search.blur();
    show();
    return;
  }
  if (event.target === search || event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.key.startsWith("Arrow") && event.target.scrollWidth > event.target.clientWidth) return; // it scrolls
  if (event.key === "/") {
    event.preventDefault();
    search.focus();
  } else if (event.key === "ArrowLeft") {
    document.querySelector("a[rel=prev]")?.click();
  } else if (event.key === "ArrowRight") {
    document.querySelector("a[rel=next]")?.click();
  }
});
