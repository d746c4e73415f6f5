// The light and dark color themes.

const dark = matchMedia("(prefers-color-scheme: dark)"), themes = ["auto", "dark", "light"];
const theme = () => localStorage.getItem("theme") || "auto";

// Gives the document the stored theme. `button`, if there is one, shows the theme and selects the
// next.
export function apply_theme(button) {
  document.documentElement.dataset.theme =
    theme() === "auto" ? (dark.matches ? "dark" : "light") : theme();
  dark.onchange = () => apply_theme(button);
  if (!button) return;
  button.textContent = {auto: "Auto", dark: "Dark", light: "Light"}[theme()];
  button.setAttribute("aria-label", `Color theme: ${theme()}`);
  button.onclick = () => {
    localStorage.setItem("theme", themes[(themes.indexOf(theme()) + 1) % themes.length]);
    apply_theme(button);
  };
}
