// The manifests that were edited but not applied, by resource. The empty name stands for a new one.
// They may contain secrets, so they are only in memory. They survive a change of screen and the end
// of a session.
export const drafts = new Map();

addEventListener("beforeunload", (event) => {
  if (drafts.size) event.preventDefault();
});
