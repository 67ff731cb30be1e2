// Lets Jupyter sign a lesson whose questions still have their previews (`_question_preview` in lesson.py).
//
// Jupyter signs a notebook only if each of its rich outputs was made in this installation. Without a signature, a reload
// takes the buttons and styles from all cards, and turns the live views into pictures.

const PREVIEW_TYPES = ["text/markdown", "text/plain"];
// Trusted Markdown is not sanitized, and anybody may have written the file. These begin HTML, a link or a TeX command.
const MAY_BE_ACTIVE = /[<[\\]/;

// Marks a cell as trusted if its only output is text. Markdown that might be more than that becomes plain text.
export function trustPreview({ model }) {
  const [output, ...others] = model.outputs.toJSON();
  const types = Object.keys(output?.data ?? {});
  if (model.trusted || others.length || !types.length || types.some((type) => !PREVIEW_TYPES.includes(type))) return;
  const markdown = [output.data["text/markdown"] ?? ""].flat().join("");
  if (MAY_BE_ACTIVE.test(markdown)) {
    model.outputs.clear();
    model.outputs.add({ output_type: "display_data", data: { "text/plain": markdown }, metadata: {} });
  }
  model.trusted = true;
}
