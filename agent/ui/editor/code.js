// The text area of the editor. CodeMirror is large, so this module is loaded on demand.
import CodeMirror from "codemirror/lib/codemirror.js";
import "codemirror/mode/puppet/puppet.js";
import "codemirror/mode/yaml/yaml.js";

const mode_of = (text) => (/^\s*\w+\s*\{/.test(text.replace(/^\s*#.*/gm, "")) ? "puppet" : "yaml");

export function mount_code(element, value, {on_change, on_submit}) {
  // Tab moves the focus, so that the editor is no trap for the keyboard.
  const code = CodeMirror(element, {
    value,
    mode: mode_of(value),
    lineNumbers: true,
    screenReaderLabel: "Manifest",
    extraKeys: {Tab: false, "Shift-Tab": false, "Ctrl-Enter": on_submit, "Cmd-Enter": on_submit}
  });
  code.on("changes", () => {
    for (const mark of code.getAllMarks()) mark.clear();
    code.setOption("mode", mode_of(code.getValue()));
    on_change(code.getValue());
  });
  // A DiagnosticRow counts code points from 1, and CodeMirror counts UTF-16 units from 0.
  const position = ({line, column}) => code.clipPos(
    {line: line - 1, ch: [...code.getLine(line - 1) ?? ""].slice(0, column - 1).join("").length});
  return {
    mark(diagnostic) {
      const from = position(diagnostic),
            length = code.getLine(from.line).slice(from.ch).match(/^.?[^\s,:}]*/)[0].length;
      code.markText({line: from.line, ch: length ? from.ch : 0},
                    {line: from.line, ch: from.ch + length},
                    {className: "diagnostic", attributes: {title: diagnostic.message}});
    },
    go_to(diagnostic) {
      code.focus();
      code.setCursor(position(diagnostic));
    },
  };
}
