// What the editor, the lesson's cells and the review share: elements, styles and requests.

// Children that are strings become text, never markup.
export function element(tag, properties = {}, ...children) {
  const node = Object.assign(document.createElement(tag), properties);
  node.append(...children);
  return node;
}

export const addStyle = (css) => document.head.append(element("style", {}, css));

// Returns a function that calls a route of editing_handlers.py: with GET, or with POST if there is a body.
export async function connect(loadShared) {
  const { ServerConnection } = await loadShared("@jupyterlab/services");
  const settings = ServerConnection.makeSettings();
  return async (route, path, body) => {
    const url = `${settings.baseUrl}labkit/api/${route}?${new URLSearchParams({ path })}`;
    const init = body ? { method: "POST", body: JSON.stringify(body) } : {};
    const response = await ServerConnection.makeRequest(url, init, settings).catch(() => {
      throw new Error("the Jupyter server does not answer");
    });
    if (response.ok) return response.json();
    const { message } = await response.json().catch(() => ({}));
    throw new Error(message ?? `the Jupyter server answered ${response.status}`);
  };
}
