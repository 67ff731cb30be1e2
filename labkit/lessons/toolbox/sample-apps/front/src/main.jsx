import { render } from "preact";
import { useState } from "preact/hooks";

function Shop() {
  const [answer, setAnswer] = useState("");

  async function countVisit() {
    // The address has no host, so the browser asks the server from which it got this page.
    const response = await fetch("api/visits");
    setAnswer(await response.text());
  }

  return (
    <main>
      <h1>Fresh bread</h1>
      <button onClick={countVisit}>Count my visit</button>
      <p>{answer}</p>
    </main>
  );
}

render(<Shop />, document.body);
