// Requests to the agent's HTTP API. A request is never retried here, because a change may already have been made.
import {authorization} from "../login/session.js";

const timeout_ms = 40000;  // The agent answers sooner, even if its leader does not.

// `status` is 0 if no response has arrived. `body` is an ErrorView.
export class ApiError extends Error {
  constructor(status, body) {
    super(body.error || `the agent has answered with status ${status}`);
    Object.assign(this, {status, body});
  }
}

// All scripts are in ui/. The URL is relative to them, so that a reverse proxy can add a prefix.
export const api_url = (path) => new URL("../" + path, import.meta.url);

// Returns the JSON of the response, or throws an ApiError.
export async function request(method, path, body, headers = authorization()) {
  const lost = () => { throw new ApiError(0, {error: "the agent has not answered"}); };
  const answer = await fetch(api_url(path), {method, cache: "no-store", headers,
    body: body && JSON.stringify(body), signal: AbortSignal.timeout(timeout_ms)}).catch(lost);
  if (!answer.ok) throw new ApiError(answer.status, await answer.json().catch(() => ({})));
  return answer.json().catch(lost);
}
