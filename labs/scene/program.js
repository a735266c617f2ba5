// Runs the Go program in labs/scene/play in a worker, so that an infinite loop can't freeze the
// page. labs/internal/wasm describes the module. It is loaded with a script element because a page
// opened from disk can't fetch files.

const loadSeconds = 300; // make book may still be compiling

// answerSeconds returns the time limit for a request. A move takes milliseconds, but a slow phone
// may have to replay every move.
const answerSeconds = (request) => 10 + Math.floor((request.Moves ?? request.Compare.Commands).length / 10);

// loadModule returns the compiled module, the URL of the worker's code, and the scenes. If it
// fails, the next call retries.
let loadedModule;
function loadModule() {
  loadedModule ??= compileModule().catch((error) => {
    loadedModule = undefined;
    throw error;
  });
  return loadedModule;
}

async function compileModule() {
  const missing = ["WebAssembly", "Worker", "DecompressionStream"].find((feature) => !globalThis[feature]);
  if (missing) throw new Error(`this browser doesn't support ${missing}`);
  const script = document.createElement("script");
  script.src = document.body.dataset.module ?? location.pathname.split("/").at(-1).replace(/html$/, "js");
  await new Promise((done) => {
    script.onload = script.onerror = done;
    setTimeout(done, loadSeconds * 1000);
    document.head.append(script);
  });
  if (!globalThis.sceneModule) throw new Error(`the file ${script.src.split("/").at(-1)} could not be loaded`);

  const { Wasm, Worker: code, Scenes } = globalThis.sceneModule;
  const compressed = await fetch("data:;base64," + Wasm);
  const bytes = await new Response(compressed.body.pipeThrough(new DecompressionStream("gzip"))).arrayBuffer();
  const workerURL = URL.createObjectURL(new Blob([code], { type: "text/javascript" }));
  return { wasm: await WebAssembly.compile(bytes), workerURL, scenes: Scenes };
}

// Program is either the correct program or a mutant selected by an environment setting. It starts
// on its first request and restarts after a crash.
class Program {
  constructor(module, setting = "") {
    this.module = module;
    this.setting = setting;
  }

  // ask sends a scene.Request and returns the scene.Response. If the program exits or hangs, the
  // result has only a Crash field.
  async ask(request) {
    if (!this.worker) {
      this.worker = new Worker(this.module.workerURL);
      this.worker.postMessage({ wasm: this.module.wasm, setting: this.setting });
    }
    const seconds = answerSeconds(request);
    let timer;
    const response = await new Promise((done) => {
      timer = setTimeout(done, seconds * 1000, { Crash: `no answer within ${seconds} seconds: the code seems to be looping` });
      this.worker.onmessage = (event) => done(event.data);
      this.worker.onerror = (event) => {
        event.preventDefault();
        done({ Crash: event.message ?? "the browser doesn't let this page start a worker" });
      };
      this.worker.postMessage(request);
    });
    clearTimeout(timer);
    if (response.Crash) this.stop();
    return response;
  }

  stop() {
    this.worker?.terminate();
    this.worker = undefined;
  }
}
