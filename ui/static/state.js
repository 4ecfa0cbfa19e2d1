// What the server has said last: see type message in message.go.

export let state = { problems: [], nodes: [], ids: [], news: [] };

// urlOf returns the URL of a route. It leaves out a password in the page's address, which fetch refuses.
export const urlOf = (route) => new URL(route, location.origin + location.pathname);

let serverAhead = 0; // of this clock, in milliseconds

export function setState(message) {
  state = message;
  serverAhead = Date.parse(message.time) - Date.now();
}

// now returns the time by the server's clock.
export const now = () => Date.now() + serverAhead;

// seen returns when the cluster last answered. Nothing is known of any later time.
export const seen = () => Date.parse(state.seen);

// holdersOf returns the spans of an id that have not ended.
export const holdersOf = (row) => row.spans.filter((span) => !span.until);
