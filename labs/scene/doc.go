// Package scene turns short scripts into figures that a reader steps through. Nothing is drawn by
// hand: a Player runs each command on the real code and reports the messages and state.
//
//	labs/handouts/scenes/NAME.txt ── Parse ──► Script ── Play ──► steps ──► Figure
//	Figure ── SVG ──► NAME.svg: one step as a still picture, and all steps as data ── Read ──► Figure
//	Figure ── HTML ─► the book, and the page of make scenes
//	Figure ── Translate, with NAME.zh ──► Figure: the title and the captions in Chinese
//
// Scripts use the same format as those in package rafttest. A line starting with > is a command. A
// line starting with # is a sentence for the reader. A step is one sentence plus the commands that
// follow it. The other kinds of lines are:
//
//	title: A split vote
//	player: raft           the command notation: see the program in the play directory
//	hide: Heartbeat|Vote   omits matching messages, until the next such line
//	wrong: 2aa/NAME WHAT   the following steps run on the mutant NAME, a wrong solution to stage 2aa;
//	                       WHAT says what it does wrong
//	right:                 the following steps run on the correct solution and continue from the
//	                       state before "wrong:"
//
// # Taking over
//
// A player that is a Game also offers moves and checks invariants. A page runs it as WebAssembly
// (see labs/internal/wasm). The page's scripts don't know any protocol or draw anything:
//
//	click or address ──► board.js ── Request ──► program.js ──► Session ──► Run ──► Game
//	                        ▲                     (a worker)       │
//	                        └────────── Response, with HTML ───────┘
//
// Saved runs and Challenges are scripts with additional kinds of lines:
//
//	move: COMMAND          a move after the last step; it is skipped if the game doesn't offer it
//	goal: INVARIANT WHAT   turns a one-step script into a challenge: break INVARIANT in the program
//	                       on the "wrong:" line. The moves are then a solution
//	hint: TEXT             the same for "harm:", "solution:" and "lesson:"; see Challenge
//	offer: Crash|Restart   shows only the buttons that match, until the reader asks for all moves
//	milestone: TEXT = RE   a step towards the goal; a move reaches it if its outcome matches RE
//
// # Invariants
//
//  1. The same script and the same code produce the same bytes.
//  2. A figure shows only behaviour, so a student may see it before solving the stage.
//  3. Two runs of a script are compared only by the state after each step, because correct programs
//     may send different messages.
//  4. The package imports nothing from the product, so it works even when a student's code doesn't.
//  5. An address can only choose among the offered moves. Its text never reaches a player or a
//     page.
package scene
