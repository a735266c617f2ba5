// Search, keys, the menu and the size of drawings. The index is loaded with the first search, by a script element,
// because browsers don't let a page that was opened from disk fetch files.

const search = document.getElementById("search");
const results = document.getElementById("results");
const { root, language } = document.body.dataset;
const most = 12;

const menu = document.querySelector(".menu");
if (matchMedia("(max-width: 60rem)").matches) menu.open = false;

// The menu scrolls on its own, and starts with the open page in its middle.
const nav = menu.querySelector("nav"), current = nav.querySelector("[aria-current]");
if (current) nav.scrollTop = current.offsetTop - nav.clientHeight / 2;

// A drawing shrinks to 70 % of its size at most, so that its text stays readable. Below that it scrolls.
addEventListener("load", () => {
  for (const image of document.querySelectorAll("main img[src$='.svg']")) image.style.minWidth = `${image.naturalWidth * .7}px`;
});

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

// rank returns how well a section fits: words in its heading count most. Zero: a word is missing.
function rank(section, words) {
  let sum = 0;
  for (const word of words) {
    const inHeading = (section.h + " " + section.p).toLowerCase().includes(word);
    const at = section.t.toLowerCase().indexOf(word);
    if (!inHeading && at < 0) return 0;
    sum += (inHeading ? 10 : 0) + (at >= 0 ? 1 : 0);
  }
  return sum;
}

async function show() {
  const words = search.value.toLowerCase().split(/\s+/).filter(Boolean);
  results.hidden = words.length === 0;
  if (results.hidden) return;
  await loadIndex();
  const found = searchIndex
    .map((section) => ({ section, rank: rank(section, words) }))
    .filter((f) => f.rank > 0)
    .sort((a, b) => b.rank - a.rank)
    .slice(0, most);
  results.replaceChildren(...found.map(({ section }) => {
    const item = document.createElement("li");
    const link = document.createElement("a");
    link.href = root + language + section.u;
    const at = Math.max(0, section.t.toLowerCase().indexOf(words[0]) - 40);
    const excerpt = document.createElement("small");
    excerpt.textContent = section.t.slice(at, at + 140);
    link.append(section.h ? `${section.p} › ${section.h}` : section.p, excerpt);
    item.append(link);
    return item;
  }));
  if (found.length === 0) results.textContent = "–";
}

search.addEventListener("input", show);
document.addEventListener("keydown", (event) => {
  if (event.key === "Escape") {
    search.value = "";
    search.blur();
    show();
    return;
  }
  if (event.target === search || event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.key === "/") {
    event.preventDefault();
    search.focus();
  } else if (event.key === "ArrowLeft") {
    document.querySelector("a[rel=prev]")?.click();
  } else if (event.key === "ArrowRight") {
    document.querySelector("a[rel=next]")?.click();
  }
});
