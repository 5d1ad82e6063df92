// Each user reads a page and registers a visit, once a second. Each request is one line of the log.
import http from "k6/http";
import { sleep } from "k6";

function request(method, patient) {
  const began = Date.now() / 1000;
  const answer = http.request(method, __ENV.URL, patient ? { patient } : null);
  const works = answer.status === 200 && answer.body.includes(patient || "Register");
  const { waiting, duration } = answer.timings;
  console.log(
    JSON.stringify({ user: __VU, began, patient, works, waiting_ms: waiting, duration_ms: duration }),
  );
  sleep(0.5);
}

export default function () {
  if (__ITER === 0) sleep((__VU * 0.618) % 2); // The users do not all click at the same moment.
  request("GET", "");
  request("POST", `${__ENV.RUN}-${__VU}-${__ITER}`);
}
