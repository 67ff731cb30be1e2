// Gives each recorded view's frame the height that its page reports (labkit/views/common/page.py).
addEventListener("message", ({ source, data }) => {
  for (const frame of document.querySelectorAll("iframe.view"))
    if (frame.contentWindow === source && data.height > 0) frame.style.height = `${data.height + 1}px`;
});
