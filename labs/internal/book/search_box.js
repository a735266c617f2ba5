// The search box, and the marks on a page that a hit has opened. An index is loaded on the first
// search, using a script element, because browsers don't let a page opened from disk fetch files.

const search = document.getElementById("search");
const results = document.getElementById("results");
const most = 12, mostOfOnePage = 2; // hits of a search

const indexes = {}; // by the language's directory; each search.js adds its own
const loading = {};

// loadIndex returns a language's index. If that fails, it returns nothing, and the next call retries.
async function loadIndex(directory) {
  await (loading[directory] ??= new Promise((done) => {
    const script = document.createElement("script");
    script.src = root + directory + "search.js";
    script.onload = script.onerror = done;
    document.head.append(script);
  }));
  if (!indexes[directory]) delete loading[directory];
  return indexes[directory];
}

const isChinese = (text) => /\p{Script=Han}/u.test(text);

// wordsOf splits a query at spaces, at punctuation, and between Chinese and other characters.
// Chinese has no spaces, so the browser finds the word boundaries.
function wordsOf(query) {
  const segmenter = new Intl.Segmenter("zh", { granularity: "word" });
  const text = query.normalize("NFKC").toLowerCase().replace(/["`“”「」《》。、,;?!()]|\B['‘]|['’.:]+(?!\S)/g, " ");
  const runs = text.match(/\p{Script=Han}+|[^\p{Script=Han}\s]+/gu) ?? [];
  return runs.flatMap((run) => isChinese(run) ? [...segmenter.segment(run)].map((word) => word.segment) : run);
}

// patternsOf returns two patterns for any of the names. One matches anywhere and one at the start
// of a word, so that "lease" doesn't favour "release".
function patternsOf(names) {
  const escaped = names.map((name) => name.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&").replaceAll(" ", "\\s+"));
  return {
    anywhere: new RegExp(escaped.join("|"), "gi"),
    atStart: new RegExp(escaped.map((name) => /^\w/.test(name) ? "\\b" + name : name).join("|"), "gi"),
  };
}

// termOf returns the patterns for a word or its full names. Rare words weigh more than common ones.
function termOf(word, { sections, abbreviations }) {
  const names = [word, ...abbreviations.get(word) ?? []];
  const patterns = patternsOf(names);
  const count = sections.filter((section) => section.t.search(patterns.anywhere) >= 0).length;
  return { names, ...patterns, weight: Math.log(1 + sections.length / (1 + count)) };
}

// rank scores how well a section matches. A word counts most in the page title, then in the
// heading. Words count more if they appear together, as in the query. Zero means a word is missing.
function rank(section, terms, words) {
  const all = [section.p, section.h, section.t].join(" ");
  let sum = 0;
  for (const { anywhere, atStart, weight } of terms) {
    if (all.search(anywhere) < 0) return 0;
    const count = (text) => text.match(atStart)?.length ?? 0;
    const inTitle = count(section.p) > 0 ? (section.h ? 6 : 10) : 0; // a page begins with its subject
    const inHeading = count(section.h) > 0 ? 5 : 0;
    sum += weight * (.1 + inTitle + inHeading + Math.log2(1 + count(section.t)));
  }
  const together = words.length > 1 && all.toLowerCase().replaceAll(" ", "").includes(words.join(""));
  return together ? 1.5 * sum : sum;
}

// bestOf returns the sections that match best, with only a few from each page.
function bestOf(sections, terms, words) {
  const hits = {}; // by page
  return sections
    .map((section) => ({ section, rank: rank(section, terms, words) }))
    .filter((found) => found.rank > 0)
    .sort((a, b) => b.rank - a.rank)
    .map((found) => found.section)
    .filter((section) => {
      const [page] = section.u.split("#");
      hits[page] = (hits[page] ?? 0) + 1;
      return hits[page] <= mostOfOnePage;
    })
    .slice(0, most);
}

// excerptOf returns the text around the terms if they appear together, or else around the rarest
// one. It has whole words, and an ellipsis marks each cut.
function excerptOf(text, terms) {
  const phrase = new RegExp(terms.map((term) => `(?:${term.anywhere.source})`).join("\\s*"), "i");
  const patterns = [phrase, ...terms.toSorted((a, b) => b.weight - a.weight).map((term) => term.anywhere)];
  const found = patterns.map((pattern) => text.search(pattern)).find((at) => at >= 0) ?? 0;
  const isInWord = (at) => at > 0 && /^\w\w$/.test(text.slice(at - 1, at + 1));
  let start = Math.max(0, found - 40), end = start + 140;
  while (isInWord(start)) start--;
  while (isInWord(end)) end++;
  return (start > 0 ? "…" : "") + text.slice(start, end).trim() + (end < text.length ? "…" : "");
}

// hitOf returns a link to a section. Its address names the words to mark.
function hitOf(section, terms, directory) {
  const link = document.createElement("a"), excerpt = document.createElement("small");
  link.href = root + directory + section.u;
  link.search = new URLSearchParams(terms.flatMap((term) => term.names).map((name) => ["mark", name]));
  excerpt.textContent = excerptOf(section.t, terms);
  link.append(section.h ? `${section.p} › ${section.h}` : section.p, excerpt);
  return link;
}

// show lists the hits for the query. Chinese words are looked up in the Chinese pages.
async function show() {
  const query = search.value, words = wordsOf(query);
  if (!query.trim()) return closeResults();
  const directory = isChinese(query) && document.querySelector(".language:lang(zh)") ? "zh/" : language;
  const index = await loadIndex(directory);
  if (search.value !== query) return; // the reader has typed more meanwhile
  let lines = [results.dataset.noIndex];
  if (index) {
    const terms = words.map((word) => termOf(word, index));
    lines = bestOf(index.sections, terms, words).map((section) => hitOf(section, terms, directory));
    if (lines.length === 0) lines = [results.dataset.noMatch];
  }
  results.replaceChildren(...lines.map((line) => {
    const item = document.createElement("li");
    item.append(line);
    return item;
  }));
  results.hidden = false;
}

function closeResults() {
  results.hidden = true;
  if (history.state?.query) history.replaceState(null, "");
}

search.addEventListener("input", show);
search.addEventListener("focus", show);

// Following a hit stores the query in the history, so that Back returns to the list.
document.addEventListener("click", (event) => {
  const hit = [...results.querySelectorAll("a")].indexOf(event.target.closest("a"));
  if (hit >= 0) history.replaceState({ query: search.value, hit }, "");
  else if (event.target !== search) closeResults();
});
addEventListener("pageshow", async () => {
  const { query, hit } = history.state ?? {};
  if (!query) return;
  search.value = query;
  await show();
  results.querySelectorAll("a")[hit]?.focus({ preventScroll: true });
});

document.addEventListener("keydown", async (event) => {
  // An input method is handling the key. Safari signals this only through the key code.
  if (event.isComposing || event.keyCode === 229 || event.ctrlKey || event.metaKey || event.altKey) return;
  const stops = [search, ...results.hidden ? [] : results.querySelectorAll("a")];
  const at = stops.indexOf(event.target), step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (event.key === "Escape") {
    search.value = "";
    search.blur();
    closeResults();
  } else if (event.key === "/" && event.target !== search) {
    event.preventDefault();
    search.focus();
  } else if (event.key === "Enter" && event.target === search) {
    await show();
    if (!results.hidden) results.querySelector("a")?.click();
  } else if (step && at >= 0) {
    event.preventDefault();
    stops[at + step]?.focus();
  }
});

// blocksOfSection returns the heading that the address names and the blocks up to the next one.
function blocksOfSection() {
  const blocks = [...document.querySelectorAll("main > :not(footer, details, .drawing, .note)")];
  const start = Math.max(0, blocks.findIndex((block) => block.matches(":target")));
  const end = blocks.findIndex((block, i) => i > start && headings.includes(block));
  return blocks.slice(start, end < 0 ? undefined : end);
}

// markIn marks the matches in a block's visible text and in its pictures' descriptions. It returns
// the marked elements.
function markIn(block, pattern) {
  const texts = [], walker = document.createTreeWalker(block, NodeFilter.SHOW_TEXT);
  while (walker.nextNode()) texts.push(walker.currentNode);
  for (const text of texts) {
    if (text.parentElement.closest("svg, .controls, details, button")) continue;
    for (const match of [...text.data.matchAll(pattern)].reverse()) {
      const range = new Range();
      range.setStart(text, match.index);
      range.setEnd(text, match.index + match[0].length);
      range.surroundContents(document.createElement("mark"));
    }
  }
  for (const image of block.querySelectorAll("img")) image.classList.toggle("marked", image.alt.search(pattern) >= 0);
  return [...block.querySelectorAll("mark, .marked")];
}

// A page that a hit has opened marks the words and shows the block that has most of them. The words
// then leave the address, so that Back and a shared link keep their own place.
addEventListener("load", () => {
  const names = new URLSearchParams(location.search).getAll("mark").filter((name) => name);
  if (names.length === 0) return;
  const blocks = blocksOfSection(), { atStart, anywhere } = patternsOf(names);
  const pattern = blocks.some((block) => block.textContent.search(atStart) >= 0) ? atStart : anywhere;
  const variety = (marks) => new Set(marks.map((mark) => mark.textContent.toLowerCase())).size;
  const [[first]] = blocks.map((block) => markIn(block, pattern)).sort((a, b) => variety(b) - variety(a));
  history.replaceState(null, "", location.pathname + location.hash);
  if (first?.getBoundingClientRect().bottom > innerHeight * .8) first.scrollIntoView({ block: "center" });
  first?.scrollIntoView({ block: "nearest", inline: "nearest" }); // a wide table scrolls sideways
});

