// Requests to the Jupyter server from the editor, the lesson's cells and the review.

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
