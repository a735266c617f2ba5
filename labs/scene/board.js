// Lets the reader make moves in a figure. The Go program knows the moves and draws the board; this
// file only keeps the list of moves. The list is stored in the page's address:
// #play/SCENE/START/MOVE,MOVE. No part of an address ever becomes markup.

const runAddress = /^#play\/([^/]+)\/(\d+w?)\/([\w+~=?,-]*)$/;
const maxAddressLength = 16000;

// Only the most recently played board keeps its programs running. A request describes a whole run,
// so the others can restart.
let activeBoard;

// Board belongs to a figure. A challenge comes with its first board; a scene gets one when the reader takes over.
class Board {
  moves = []; // the moves that are made, and then the moves that Redo makes
  made = 0;

  constructor(figure) {
    this.figure = figure;
    this.name = figure.dataset.name;
    this.start = figure.dataset.start;
    this.translation = JSON.parse(figure.dataset.translation) ?? {};
    const actions = {
      "[data-move]": (button) => this.make(button.dataset.move),
      ".tools .back": () => this.made > 0 && this.show(this.moves, this.made - 1),
      ".tools .next": () => this.made < this.moves.length && this.show(this.moves, this.made + 1),
      ".reset": () => this.made > 0 && this.show(this.moves, 0),
      ".more": () => this.toggleMoves(),
      ".save": () => this.save(),
      ".share": (button) => this.share(button),
      ".leave": () => this.leave(),
      ".take": () => this.open(this.part(".frame.shown").dataset.start, []),
      ".solve": (button) => this.solve(button.dataset.moves.split(",")),
    };
    figure.onclick = (event) => {
      // Clicking a message's envelope counts as clicking its delivery button.
      const button = event.target.closest("button") ?? event.target.closest(".flight > .envelope")?.parentNode.querySelector("button.letter");
      // The first click of a double click may put another button under the pointer, such as Restart after Crash.
      if (event.detail === 2 && !button?.matches(".back, .next")) return event.preventDefault();
      const [, action] = Object.entries(actions).find(([selector]) => button?.matches(selector)) ?? [];
      // While a click is queued, an earlier one may replace its move.
      if (action) perform(figure, () => (button.isConnected || !button.dataset.move) && action(button));
    };
  }

  part(selector) {
    return this.figure.querySelector(selector);
  }

  parts(selector) {
    return [...this.figure.querySelectorAll(selector)];
  }

  label(english) {
    return this.translation[english] ?? english;
  }

  // load prepares the correct program and the buggy one.
  async load() {
    if (activeBoard !== this) activeBoard?.stop();
    activeBoard = this;
    if (this.script) return;
    tell(this.figure, this.label("Loading the real code, a few megabytes…"));
    const module = await loadModule();
    const scene = module.scenes[this.name];
    if (!scene) throw new Error("the module is older than this page and doesn't include the scene");
    this.correct = new Program(module);
    this.wrong = new Program(module, scene.Wrong);
    this.script = scene.Script;
    tell(this.figure, "");
  }

  stop() {
    this.correct?.stop();
    this.wrong?.stop();
  }

  // open shows a run starting at the given step. If that fails, the figure is unchanged.
  async open(start, moves, made = moves.length) {
    await this.show(moves, made, start);
    this.figure.classList.add("playing");
    this.part(".outcome").focus({ preventScroll: true });
    this.figure.scrollIntoView();
    this.reveal();
  }

  async solve(moves) {
    this.solution = moves;
    await this.open(this.start, moves, 0);
    this.part(".tools .next").focus();
  }

  // make makes a move. Later moves are kept only if Redo would have made the same one.
  async make(move) {
    const isRedo = move === this.moves[this.made];
    await this.show(isRedo ? this.moves : [...this.moves.slice(0, this.made), move], this.made + 1);
    if (this.part(".won")) rememberWin(this.figure);
  }

  // show shows the run after the given number of moves from the list.
  async show(moves, made, start = this.start) {
    await this.load();
    const program = start.endsWith("w") ? this.wrong : this.correct;
    const scene = { Script: this.script, Start: start, Translation: this.translation };
    const request = { ...scene, Moves: moves.slice(0, made) };
    let response = await program.ask(request);
    if (response.Crash && made > 0) response = await program.ask({ ...request, Crash: response.Crash });
    const html = htmlOf(response);
    this.part(".play").classList.toggle("moved", made === this.made + 1);
    Object.assign(this, { moves, made, start, saved: response.Saved });
    this.draw(html);
    this.address = `#play/${encodeURIComponent(this.name)}/${start}/${request.Moves.join(",")}`;
    history.replaceState(null, "", this.address);

    if (response.Compare) {
      this.part(".correct").innerHTML = htmlOf(await this.correct.ask({ ...scene, Compare: response.Compare }));
      addSteps(this.part(".correct .scene"));
    }
    this.reveal();
  }

  // reveal scrolls only if the reader would miss something: the correct program's run after a win,
  // or otherwise a message hidden behind the outcome.
  reveal() {
    const box = (selector) => this.part(selector).getBoundingClientRect();
    const header = Math.max(0, document.querySelector("header").getBoundingClientRect().bottom);
    const cardsToTop = box(".cards").top - header;
    let distance = 0;
    if (this.part(".correct .scene")) {
      const toSentence = box(".correct .controls").bottom - innerHeight;
      const toEnd = box(".correct").bottom - innerHeight;
      distance = Math.min(Math.max(toSentence, Math.min(toEnd, cardsToTop)), box(".won").top - header);
    } else if (this.part(".won")) {
      distance = box(".won").bottom + 16 - innerHeight;
    } else {
      const lowest = Math.max(...this.parts(".flight .envelope").map((envelope) => envelope.offsetTop + envelope.offsetHeight));
      const network = box(".network");
      const covered = Math.min(network.top + lowest, network.bottom) - Math.min(box(".outcome").top, innerHeight);
      if (covered > 0) distance = Math.min(cardsToTop, network.bottom + box(".outcome").height - innerHeight);
    }
    const behavior = matchMedia("(prefers-reduced-motion: reduce)").matches ? "instant" : "smooth";
    if (distance > 0) scrollBy({ top: distance, behavior });
  }

  // draw replaces the board and keeps the reader's place in it.
  draw(html) {
    const focused = document.activeElement;
    const place = placeOf(focused);
    const scrolled = this.part(".network")?.scrollTop ?? 0;
    this.keepHeights(this.made > 0);
    this.part(".play").innerHTML = html;
    this.part(".correct").replaceChildren();
    this.part(".network").scrollTop = scrolled;
    this.part(".news").textContent = this.parts(".outcome p").map((p) => p.textContent).join(" ");
    this.updateButtons();
    if (focused.isConnected) return;

    // Focus stays in the same card or slot, on an equivalent button if possible.
    const visible = this.parts(".play button").filter((button) => button.offsetParent);
    const nearby = visible.filter((button) => placeOf(button) === place);
    const same = nearby.find((button) => button.textContent === focused.textContent);
    (this.part(".won .onward[href]") ?? same ?? nearby[0] ?? this.part(".outcome")).focus({ preventScroll: true });
  }

  // keepHeights stops the bar and the cards from shrinking during a run, so that the messages below them stay where they are.
  keepHeights(keep) {
    for (const name of ["bar", "moves", "state"]) {
      const height = keep ? this.part(`.board .${name}`)?.getBoundingClientRect().height : 0;
      this.part(".play").style.setProperty(`--${name}-height`, `${height ?? 0}px`);
    }
  }

  // updateButtons adds what only the page knows.
  updateButtons() {
    const solving = this.moves === this.solution;
    this.part(".tools .next").ariaDisabled = this.made === this.moves.length;
    this.part(".tools .next").textContent = this.label(solving ? "Next move" : "Redo");
    for (const button of this.parts("[data-move]")) button.classList.toggle("upcoming", solving && button.dataset.move === this.moves[this.made]);
    this.part(".more")?.setAttribute("aria-pressed", this.figure.classList.contains("all-moves"));
    const { next, nextText } = this.figure.dataset;
    if (next && this.part(".onward")) Object.assign(this.part(".onward"), { href: next, textContent: nextText, hidden: false });
  }

  toggleMoves() {
    this.figure.classList.toggle("all-moves");
    this.keepHeights(false);
    this.updateButtons();
  }

  async share(button) {
    try {
      await navigator.clipboard.writeText(new URL(this.address, location.href).href);
      button.textContent = this.label("Copied");
    } catch {
      history.replaceState(null, "", this.address);
      tell(this.figure, "The browser blocked clipboard access. Copy this page's address instead: it contains your run.");
    }
  }

  async save() {
    if (!this.saved) await this.show([], 0);
    const link = document.createElement("a");
    link.href = "data:text/plain;charset=utf-8," + encodeURIComponent(this.saved);
    link.download = this.name + "-run.txt";
    link.click();
    tell(this.figure, `Move the download into your workspace. There, make scenes FILE=${link.download} replays it on your code. ` +
      "To share the run, copy this page's address.");
  }

  leave() {
    this.stop();
    this.part(".play").replaceChildren();
    this.figure.classList.remove("playing");
    history.replaceState(null, "", location.href.split("#")[0]);
    this.part(".take").focus();
  }
}

// placeOf returns a name for the part of the board containing a button: a card, a network slot or a
// bar.
function placeOf(button) {
  const part = button.closest(".card, .flight, .tools, .bar, .foot");
  return part?.style.getPropertyValue("--slot") || part?.ariaLabel || part?.className;
}

function htmlOf(response) {
  if (!response.HTML) throw new Error(response.Crash ?? response.Error);
  return response.HTML;
}

function tell(figure, text) {
  figure.querySelector(".notice").textContent = text;
}

// perform runs the reader's actions one at a time. If one fails, it shows why.
let lastAction = Promise.resolve();
function perform(figure, action) {
  lastAction = lastAction.then(async () => {
    figure.ariaBusy = true;
    tell(figure, "");
    try {
      await action();
    } catch (error) {
      tell(figure, `This run can't be played: ${error.message}.`);
    }
    figure.ariaBusy = false;
  });
}

// A solved challenge gets a check mark, as does each link to the heading above it.
function tick(figure) {
  figure.classList.add("solved");
  const heading = figure.previousElementSibling?.id;
  for (const link of document.querySelectorAll("a[href^='#']")) {
    if (heading && link.getAttribute("href") === "#" + heading) link.classList.add("solved");
  }
}

// withStorage calls a function with the browser's storage. If the browser denies access, a check
// mark lasts only as long as the page.
function withStorage(use) {
  try {
    return use(localStorage);
  } catch {
    return undefined;
  }
}

const winKey = (figure) => "tinykv won " + figure.dataset.name;

function rememberWin(figure) {
  tick(figure);
  withStorage((storage) => storage.setItem(winKey(figure), "yes"));
}

const boards = [...document.querySelectorAll(".scene")].filter((figure) => figure.dataset.name).map((figure) => new Board(figure));
for (const figure of document.querySelectorAll(".challenge")) {
  if (withStorage((storage) => storage.getItem(winKey(figure)))) tick(figure);
  // The module loads while the reader studies the board. If that fails, the first move retries and
  // reports the error.
  figure.addEventListener("pointerenter", () => loadModule().catch(() => {}), { once: true });
}

function followAddress() {
  if (!location.hash.startsWith("#play/") || boards.length === 0) return;
  const tooLong = location.hash.length > maxAddressLength;
  const [, name, start, moves] = (!tooLong && location.hash.match(runAddress)) || [];
  const named = boards.find((board) => encodeURIComponent(board.name) === name);
  const board = named ?? boards[0];
  board.figure.scrollIntoView();
  perform(board.figure, () => {
    const starts = [board.figure, ...board.parts(":scope > .frames > .frame")].map((element) => element.dataset.start);
    if (tooLong) throw new Error("the address is too long");
    if (!name) throw new Error("the address is malformed. Check that you have copied all of it");
    if (!named) throw new Error("the address doesn't match any scene on this page");
    if (!starts.includes(start)) throw new Error("the address doesn't match any step in this scene");
    return board.open(start, moves ? moves.split(",") : []);
  });
}
addEventListener("hashchange", followAddress);
followAddress();
