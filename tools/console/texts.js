// The choices of the visitor, language and theme, and the translation of texts. The English text is its own key.
import chinese from './texts-zh.js';

// A browser may forbid the storage. The choice then lasts until the page is loaded again.
function stored(name, value) {
  try {
    return value === undefined ? localStorage.getItem(`tidemq.${name}`) : localStorage.setItem(`tidemq.${name}`, value);
  } catch {
    return null;
  }
}

export const choices = {
  language: stored('language') ?? (navigator.language.startsWith('zh') ? 'zh-CN' : 'en'),
  theme: stored('theme') ?? 'system',
};

export function choose(name, value) {
  choices[name] = value;
  stored(name, value);
}

// Always give the text as a literal in single quotes: a test looks for these, and fails if one has no translation.
export function t(text, values = {}) {
  return ((choices.language === 'zh-CN' && chinese[text]) || text).replace(/\{(\w+)\}/g, (_, name) => values[name]);
}

// The text for a word of the API. A word that a newer node has added is shown as it is.
export const wordOf = (words, word) => (Object.hasOwn(words, word) ? words[word] : word);
