// A page's worker. It runs the Go program, whose standard input and output carry one line of JSON
// per request or response. Go's own wasm_exec.js precedes this code and defines Go and fs.

const maxPrinted = 20000; // characters for each request: a loop that prints must not flood the console

let input = new Uint8Array(), continueRead;
fs.read = (fd, buffer, offset, length, position, done) => {
  continueRead = () => {
    const part = input.subarray(0, length);
    input = input.subarray(length);
    buffer.set(part, offset);
    continueRead = undefined;
    done(null, part.length);
  };
  if (input.length > 0) continueRead();
};

// Standard error carries whatever a student prints, and the Go runtime's crash messages.
let printed = "";
const printToConsole = fs.writeSync;
fs.writeSync = (fd, bytes) => {
  const text = new TextDecoder().decode(bytes);
  if (fd === 1) {
    postMessage(JSON.parse(text));
  } else if (printed.length < maxPrinted) {
    printed += text;
    printToConsole(fd, bytes);
  }
  return bytes.length;
};

function receiveRequest({ data: request }) {
  printed = "";
  input = new TextEncoder().encode(JSON.stringify(request) + "\n");
  continueRead?.();
}

// The first message contains the module; all the others are requests.
onmessage = async ({ data: { wasm, setting } }) => {
  onmessage = receiveRequest;
  const go = new Go();
  go.argv = ["play", "-serve"];
  go.env = Object.fromEntries(setting ? [setting.split("=")] : []);
  try {
    await go.run(await WebAssembly.instantiate(wasm, go.importObject));
    postMessage({ Crash: printed.match(/^(fatal error|panic): .*/m)?.[0] ?? "the program has exited" });
  } catch (error) {
    postMessage({ Crash: String(error) });
  }
};
