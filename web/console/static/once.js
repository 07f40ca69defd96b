// @ts-check
// A form that the Back button shows again is a new form, whose change is made again; see submission.go.
addEventListener("pageshow", () => {
	for (const input of document.getElementsByName("once")) /** @type {HTMLInputElement} */ (input).value += Date.now();
});
