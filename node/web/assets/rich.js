const RICH = "application/vnd.kaiwa.rich+json";

/** What a message says; of a plain one only the text. */
export function partsOf({ text, media_type }) {
  if (media_type !== RICH) return { text };
  try {
    const said = JSON.parse(text);
    const list = (name) => (Array.isArray(said[name]) ? said[name].filter(Boolean) : []);
    return { text: [said.text, said.place].filter(Boolean).join("\n"), choices: list("choices").map(String), cards: list("cards"), form: list("form") };
  } catch {
    return { text };
  }
}

/** The same as one text. */
export function plain(body) {
  try {
    const { text, choices = [], cards = [], form = [] } = partsOf(body);
    const more = [...choices, ...cards.map(({ title }) => title), ...form.map(({ label, name }) => `${label ?? name} …`)];
    return more.length ? `${text}\n${more.map((one) => `▸ ${one}`).join("\n")}` : text;
  } catch {
    return body.text;
  }
}
