"""What must be in sight on a laptop's screen. Each function returns what is not, or "" if all is.

They measure the page as it is drawn, and ask the extension nothing.
"""

import re

# A chapter that was left with unsaved changes stays open, behind the present one.
PANEL = """[...jupyterapp.shell.widgets('main')].filter((widget) => widget.content?.widgets)
  .sort((first, second) => second.isVisible - first.isVisible)[0]"""
LESSON_BUTTONS = ("Check", "Hint", "Terminal", "Editor", "Start again")
"""Any chapter's text, card or hint may name these."""
_NAMED = re.compile(r"(?:[Pp]ress|[Cc]lick) \*\*([A-Z][^*]*)\*\*")

# A ResizeObserver is called just before a frame is painted. Between two frames, a script may meet a
# layout that no learner sees.
_CURSOR = f"""async () => {{
  await new Promise((resolve) => {{
    const observer = new ResizeObserver(() => resolve(observer.disconnect()));
    observer.observe(document.body);
  }});
  const {{ activeCell, activeCellIndex, outerNode }} = {PANEL}.content;
  const [cell, frame] = [activeCell.node, outerNode].map((node) => node.getBoundingClientRect());
  const shown = Math.min(cell.bottom, frame.bottom) - Math.max(cell.top, frame.top);
  if (document.fullscreenElement || (cell.height && shown >= Math.min(cell.height, 20))) return '';
  return `cell ${{activeCellIndex}} is ${{Math.round(cell.top - frame.top)}} px below the top`;
}}"""
_HIDDEN_BUTTONS = """labels => {
  if (document.fullscreenElement || document.querySelector('.lka-menu:not([hidden])')) return [];
  const buttons = [...document.querySelectorAll('button, [role=button]')];
  const isInSight = (button) => {
    const { left, top, right, bottom } = button.getBoundingClientRect();
    const [x, y] = [(left + right) / 2, (top + bottom) / 2];
    return [[left + 4, y], [right - 4, y], [x, top + 3], [x, bottom - 3]]
      .every((point) => button.contains(document.elementFromPoint(...point)));
  };
  return labels.filter((label) =>
    !buttons.some((button) => button.textContent.trim().startsWith(label) && isInSight(button)));
}"""
# A drawing may scroll only when it would otherwise be too small to read.
_CUT_PICTURES = """() => [...document.querySelectorAll('.lkv-picture')].flatMap((picture) => {
  const drawing = picture.querySelector(':scope > .lk-drawing');
  if (!drawing?.checkVisibility() || picture.closest('.lkv-open')) return [];
  const scale = drawing.getScreenCTM().a;
  const wider = picture.scrollWidth - picture.clientWidth;
  const higher = picture.closest('.lk-dock') ? picture.scrollHeight - picture.clientHeight : 0;
  const isCut = (wider > 4 && scale > 0.46) || (higher > 4 && scale > 0.71);
  return isCut ? [`${wider} px too wide and ${higher} px too high, at ${scale.toFixed(2)}`] : [];
}).join()"""
_CRAMPED_RESULT = """() => {
  const body = document.querySelector('.lkp-result:not(.lm-mod-hidden) .lkp-result-body');
  const isCramped = body?.scrollHeight > body?.clientHeight + 1
    && body.parentNode.offsetHeight < innerHeight / 2;
  return isCramped ? `${body.clientHeight} px show ${body.scrollHeight} px` : '';
}"""
_RAFT_TEXTS = """() => [...document.querySelectorAll('.lkr:has(.lkv-live)')].map((view) =>
  ['.lkv-title', '.lkv-say'].map((part) => view.querySelector(part).textContent))"""


def hidden_cursor(page):
    return page.evaluate(_CURSOR)


def named_buttons(markdown):
    """Return the labels that a lesson's text tells the learner to press."""
    return _NAMED.findall(markdown)


def hidden_buttons(page, labels):
    return ", ".join(page.evaluate(_HIDDEN_BUTTONS, list(labels)))


def cut_pictures(page):
    return page.evaluate(_CUT_PICTURES)


def cramped_result(page):
    """A result may scroll only if it has half of the window."""
    return page.evaluate(_CRAMPED_RESULT)


def outdated_raft_picture(page):
    """The title names the leader that is drawn, so it must agree with the news of an election."""
    for title, sentence in page.evaluate(_RAFT_TEXTS):
        winners = re.findall(r"(\S+) won term", sentence)
        if winners and not any(f"{name} leads" in title for name in winners):
            return f"{title!r} above {sentence!r}"
    return ""
