// The serial console, with xterm.js 3 (Debian 12) or 5 (Debian 13). Guest output stays text: it
// gets no links, no clipboard and no window title.
import {Terminal} from "xterm";

const cols = 80, rows = 24;  // A serial line cannot tell the guest another size.
// In characters. The oldest output is dropped if the guest writes faster than the tab draws.
const backlog_max = 256 * 1024, part_max = 4096;

// Returns a filter that cuts the numbers of control sequences to three digits, or to four in
// private ones. xterm.js loops as often as such a number says, so a few bytes could freeze this tab
// and the one that has opened it.
function limit_counts() {
  let is_escaped = false, digits_max = 0, digits = 0;
  return (character) => {
    if (character === "\x9b" || (is_escaped && character === "["))
      [digits_max, digits] = [3, 0];
    else if (digits_max && /\d/.test(character))
      return ++digits <= digits_max;
    else if (digits_max && character === "?")
      digits_max = 4;
    else if (/[;:]/.test(character))
      digits = 0;
    else if (/[@-~]/.test(character))
      digits_max = 0;
    if (/[\x1b -~]/.test(character)) is_escaped = character === "\x1b";
    return true;
  };
}

export function make_view(display, tools) {
  const font_size = () => Math.floor(Math.max(
    11, Math.min(20, display.offsetWidth / cols / 0.64, display.offsetHeight / rows / 1.25)));
  tools.textContent = "Press Enter for a prompt.";
  const terminal = new Terminal({
    cols,
    rows,
    scrollback: 5000,
    rendererType: "dom",
    logLevel: "off",
    fontSize: font_size(),
    fontFamily: '"DejaVu Sans Mono", Menlo, Consolas, monospace'
  });
  terminal.open(display);
  let channel, backlog = "";
  const type = (text) => channel?.send(new TextEncoder().encode(text));
  if (terminal.onData) {
    terminal.onData(type);
    terminal.parser.registerOscHandler(8, () => true);  // Hyperlinks
    addEventListener("resize", () => { terminal.options.fontSize = font_size(); });
  } else {
    terminal.on("data", type);
    addEventListener("resize", () => terminal.setOption("fontSize", font_size()));
  }

  const is_allowed = limit_counts();
  function draw() {
    const part = backlog.slice(0, part_max).split("").filter(is_allowed).join("");
    backlog = backlog.slice(part_max);
    if (backlog) setTimeout(draw);
    terminal.write(part);
  }

  function erase() {
    backlog = "";
    terminal.write("\x1bc");  // A full reset, which includes the scrollback
  }

  return {
    erase,
    attach(opened) {
      channel = opened;
      const decoder = new TextDecoder();
      channel.onmessage = ({data}) => {
        if (!backlog) setTimeout(draw);
        backlog = (backlog + decoder.decode(data, {stream: true})).slice(-backlog_max);
      };
      terminal.focus();
    }
  };
}
