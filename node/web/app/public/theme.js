// Applies the theme before the first paint. It is a file because the Content Security Policy forbids inline scripts.
{
  const system = matchMedia("(prefers-color-scheme: dark)");
  let theme;
  try {
    theme = JSON.parse(localStorage.getItem("kaiwa:appearance"))?.state.theme;
  } catch {
    // Storage is blocked or corrupt, so follow the system.
  }
  const apply = () => {
    const isDark = theme === "dark" || (theme !== "light" && system.matches);
    document.documentElement.classList.toggle("dark", isDark);
    document.querySelector("meta[name=theme-color]").content = isDark ? "#0b0b0d" : "#f0f0f3";
  };
  apply();
  system.addEventListener("change", apply);
  addEventListener("kaiwa:theme", ({ detail }) => {
    theme = detail;
    apply();
  });
}
