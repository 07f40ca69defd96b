// @ts-check
// Makes a form that the Back button shows again what it was. Browsers restore only some fields, or none, and only those that they
// also offer for autocompletion on other pages. So the entry in the tab's history holds the values.

/** @type {HTMLFormElement | null} */
const form = document.querySelector("form[data-kept]");

/** This also turns the entry of a submitted form into an ordinary page, which Back can show without submitting anything. */
function save() {
	const address = new URL(location.href);
	address.searchParams.delete("unsent"); // its notice would be wrong after the next submission; see after_login.go
	history.replaceState([...new FormData(form)], "", address);
}

/**
 * Sets the defaults of the fields, because a browser may reset the form once more.
 * @param {URLSearchParams} values
 */
function restore(values) {
	for (const field of form.elements) {
		if (field instanceof HTMLSelectElement) {
			for (const option of field.options) option.defaultSelected = values.has(field.name, option.value);
		} else if (field instanceof HTMLInputElement && field.type === "checkbox") {
			field.defaultChecked = values.has(field.name, field.value);
		} else if (field instanceof HTMLTextAreaElement || (field instanceof HTMLInputElement && field.type !== "hidden")) {
			field.defaultValue = values.get(field.name) ?? "";
		}
	}
	form.reset();
}

form?.addEventListener("change", save);
form?.addEventListener("submit", save);

addEventListener("pageshow", () => {
	if (form && history.state) restore(new URLSearchParams(history.state));
	// The form counts as a new one, whose change is made again; see submission.go.
	for (const input of document.getElementsByName("once")) /** @type {HTMLInputElement} */ (input).value += Date.now();
});
