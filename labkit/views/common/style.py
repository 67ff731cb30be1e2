"""The colours and CSS shared by the magics' outputs.

The palette is Okabe and Ito's (https://jfly.uni-koeln.de/color/), which readers with common forms
of colour blindness can distinguish; no information relies on colour alone. Text and backgrounds use
VS Code's or JupyterLab's variables, so light and dark themes both work. VS Code's come first,
because its widget support defines JupyterLab's too, with light colours in every theme.
"""

from __future__ import annotations

from html import escape

__all__ = ["CSS", "OKABE_ITO", "as_code", "note_html", "with_style"]


OKABE_ITO = {
    "orange": "#E69F00",
    "sky": "#56B4E9",
    "green": "#009E73",
    "yellow": "#F0E442",
    "blue": "#0072B2",
    "vermillion": "#D55E00",
    "purple": "#CC79A7",
}

CSS = """
.lk{--lk-fg:var(--vscode-foreground,var(--jp-ui-font-color1,inherit));
--lk-soft:var(--vscode-descriptionForeground,var(--jp-ui-font-color2,#777));
--lk-font:var(--vscode-font-family,var(--jp-ui-font-family,system-ui,sans-serif));
--lk-line:var(--vscode-editorWidget-border,var(--jp-border-color2,#8884));
--lk-edge:var(--vscode-charts-lines,var(--jp-border-color1,#8888));
--lk-mono:var(--vscode-editor-font-family,var(--jp-code-font-family,monospace));
--lk-groove:var(--vscode-editorWidget-border,var(--jp-layout-color3,#8883));
--lk-hover:var(--vscode-list-hoverBackground,var(--jp-layout-color2,#8881));
color:var(--lk-fg);font-family:var(--lk-font);
font-size:13px;line-height:1.45}
.lk-scroll{overflow-x:auto;max-width:100%;container-type:inline-size}
.lk table.lk-table{border-collapse:collapse;margin:4px 0;font-size:12.5px;border:0;
font-variant-numeric:tabular-nums}
.lk table.lk-table th,.lk table.lk-table td{text-align:left;vertical-align:top;white-space:pre;
padding:4px 14px 4px 8px;border:0;max-width:none;
border-bottom:1px solid var(--lk-line)}
.lk table.lk-table th{font-weight:600;font-size:11px;letter-spacing:.03em;
color:var(--lk-soft);border-bottom:1px solid var(--lk-edge)}
.lk table.lk-table th button{all:unset;font:inherit;letter-spacing:inherit;cursor:pointer}
.lk table.lk-table th button:focus-visible{outline:2px solid #0072B2;outline-offset:2px}
.lk table.lk-table th button::after{content:'\\2195';opacity:.35;margin-left:5px}
.lk table.lk-table th[aria-sort=ascending] button::after{content:'\\2191';opacity:1}
.lk table.lk-table th[aria-sort=descending] button::after{content:'\\2193';opacity:1}
.lk table.lk-table td.lk-mono{font-family:var(--lk-mono);font-size:12px}
.lk table.lk-table tbody tr{background:transparent}
.lk table.lk-table tbody tr:hover{background:var(--lk-hover)}
.lk table.lk-table td.lk-long{white-space:pre-wrap;min-width:20em}
@container (max-width:900px){.lk table.lk-table th,.lk table.lk-table td{padding-right:7px}}
@container (max-width:700px){.lk table.lk-table td:not(.lk-word):not(:empty){white-space:pre-wrap;
min-width:8em}}
.lk-dot{display:inline-block;width:8px;height:8px;border-radius:50%;margin-right:6px;
border:2px solid;box-sizing:border-box;vertical-align:1px}
.lk-note{display:inline-block;font-size:12px;padding:1px 9px;border-radius:9px;
border:1px solid var(--lk-edge);color:var(--lk-soft);margin-top:6px}
.lk-bad{border-color:#D55E00;color:var(--lk-fg)}
.lk-next{display:block;font-size:13px;padding:4px 0 1px 8px}
.lk-next b{color:var(--lk-soft);font-weight:600}
.lk-said{font:var(--jp-code-font-size,13px)/1.35 var(--lk-mono);white-space:pre-wrap;
overflow-wrap:anywhere;padding-left:8px}
.lk.lk.lk code{font-family:var(--lk-mono);font-size:12px;background:none;padding:0}
.lk-layer{display:grid;gap:0 12px;
grid-template-columns:9.5em minmax(8em,13em) minmax(3em,22em) minmax(8.5em,11em);
align-items:center;padding:2px 0 2px 8px}
.lk-act{display:grid;grid-template-columns:max-content max-content minmax(0,14em) max-content;
gap:1px 16px;align-items:center;font-variant-numeric:tabular-nums}
.lk-act .lk-took{color:var(--lk-soft);font-size:12px;text-align:right}
.lk-bar{height:8px;border-radius:4px;background:var(--lk-groove);overflow:hidden}
.lk-bar>i{display:block;height:100%;background:#0072B2;border-radius:4px}
.lk-bar.lk-fetched{background:#0072B2}
.lk-bar.lk-done>i,.lk-bar.lk-fetched>i{background:#009E73}
.lk-charts{display:flex;flex-wrap:wrap;gap:6px 18px;margin:2px 0 6px}
.lk-charts svg{width:440px;max-width:100%;height:auto}
.lk-charts text{fill:var(--lk-fg);font:11px var(--lk-font)}
.lk-charts .t{font-weight:600;font-size:12px}
.lk-charts .s{fill:var(--lk-soft);font-size:10.5px}.lk-charts .a{fill:none;stroke:var(--lk-edge)}
.jp-OutputArea .jp-RenderedText pre{word-break:normal;overflow-wrap:anywhere}
.jp-OutputArea-child+.jp-OutputArea-child>.jp-RenderedMarkdown{padding-top:.7em}
.lk pre.lk-paste{user-select:all;padding:6px 10px;border:1px solid var(--lk-line);
border-radius:7px;white-space:pre-wrap}
"""


def with_style(body: str) -> str:
    """Wrap HTML with the shared CSS and exclude it from MathJax."""
    return f"<style>{CSS}</style><div class='lk mathjax_ignore'>{body}</div>"


def note_html(text: str, *, bad: bool = False) -> str:
    """Return the HTML of a small framed note. `text` must be escaped already."""
    return with_style(f"<span class='lk-note{' lk-bad' if bad else ''}'>{text}</span>")


def as_code(text: str) -> str:
    """Escape `text` as HTML and render backquoted spans as code."""
    pieces = escape(text, quote=False).split("`")
    if len(pieces) % 2 == 0:
        return "`".join(pieces)
    return "".join(f"<code>{piece}</code>" if i % 2 else piece for i, piece in enumerate(pieces))
