/** A PNG image of one pixel. */
export const PIXEL = Buffer.from(
  "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNkYPhfDwAChwGA60e6kgAAAABJRU5ErkJggg==",
  "base64",
);

/** The paths from which {@link newsletter} loads images. */
export const REMOTE_IMAGES = ["/attribute", "/image", "/sheet", "/style"];

/** Returns a long email that is 900 px wide, with an inline image, a quote, and remote images at `origin`. */
export function newsletter(origin: string) {
  const rows = Array.from({ length: 40 }, (_, index) => `<tr><td>Tea ${index}</td><td>50 EUR</td></tr>`);
  return {
    subject: "Spring prices",
    html: `<style>h1 { color: rgb(0, 100, 0); background-image: url(${origin}/sheet) }</style>
      <h1>Price list</h1>
      <img src="cid:logo" alt="Logo" width="40" height="40"> <img src="${origin}/image" alt="Banner">
      <p style="min-height: 100vh; background-image: url('${origin}/style')"><a href="${origin}/order">Order</a></p>
      <table width="900" bgcolor="#eeeeee" background="${origin}/attribute">${rows.join("")}</table>
      <div class="gmail_quote">On Monday, Hana Tea wrote:<blockquote class="gmail_quote">Any news?</blockquote></div>`,
    attachments: [{ filename: "logo.png", content: PIXEL, cid: "logo" }],
  };
}

/** Returns by how many pixels the first email is wider or taller than its frame. Runs in the application's page. */
export function frameOverflow() {
  const frame = document.querySelector("iframe");
  const content = frame?.contentDocument?.querySelector("email-viewport");
  if (!frame || !content) return Number.NaN;
  return Math.max(0, content.scrollWidth - frame.clientWidth, content.scrollHeight - frame.clientHeight);
}
