// The choice between the light and dark themes.

import { h } from "./dom.js";

const key = "felix.theme";

/** Applies the stored theme and returns the control that changes it. */
export function themePicker() {
  const options = ["System", "Light", "Dark"].map((name) => h("option", { value: name.toLowerCase() }, `${name} theme`));
  const picker = h("select", { "aria-label": "Theme" }, ...options);
  picker.value = localStorage.getItem(key) ?? "system";
  document.documentElement.dataset.theme = picker.value;
  picker.addEventListener("change", () => {
    localStorage.setItem(key, picker.value);
    document.documentElement.dataset.theme = picker.value;
  });
  return picker;
}
