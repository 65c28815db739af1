// Updates the page, and keeps opened details open.
const EVERY_MS = 3000;
const live = document.getElementById("live");
const lost = document.getElementById("lost");
const name = (details) => details.dataset.is;

async function renew() {
  const answer = await fetch(location.href, { cache: "no-store" });
  if (!answer.ok) throw new Error(answer.statusText);
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  const now = page.getElementById("live");
  const open = new Map([...live.querySelectorAll("details")].map((it) => [name(it), it.open]));
  for (const it of now.querySelectorAll("details")) it.open = open.get(name(it)) ?? it.open;
  // The page does not change while text is selected, so that it can be copied, nor in the middle of a click.
  const isInUse = !document.getSelection().isCollapsed || live.matches(":active");
  if (now.innerHTML !== live.innerHTML && !isInUse) live.replaceChildren(...now.childNodes);
}

setInterval(() => {
  if (document.hidden) return;
  renew().then(
    () => (lost.hidden = true),
    () => (lost.hidden = false),
  );
}, EVERY_MS);
