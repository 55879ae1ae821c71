/** Selecting an etcd endpoint, without a real etcd. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EndpointSelector, rotatedFrom } from "../../../src/adapters/etcd/endpoint-selector.ts";

const roundTrips = (...each: [string, number | null][]) => new Map(each);

void test("each region starts at a different one of equally near endpoints, and keeps all of them", () => {
  const urls = ["a", "b", "c"];
  assert.deepEqual(
    [0, 1, 2, 3].map((index) => rotatedFrom(urls, index).join("")),
    ["abc", "bca", "cab", "abc"],
  );
  assert.deepEqual(rotatedFrom(["a"], 2), ["a"]);
  const choice = new EndpointSelector(rotatedFrom(urls, 1));
  choice.measured(roundTrips(["a", 0.1], ["b", 1.2], ["c", 0.1]));
  assert.equal(choice.url, "b");
});

void test("the first listed endpoint is used until round trips are measured", () => {
  const choice = new EndpointSelector(["a", "b"]);
  assert.equal(choice.url, "a");
  assert.deepEqual(choice.preferredUrls, []);
  assert.deepEqual(choice.unmeasured, ["a", "b"]);
  assert.equal(choice.roundTripMs("b"), 0);
});

void test("the nearest endpoint is preferred, ties go to the first listed, and distant ones get more time", () => {
  const choice = new EndpointSelector(["far", "near", "beside"]);
  choice.measured(roundTrips(["far", 83], ["near", 3.2], ["beside", 0.4]));
  assert.equal(choice.url, "far");
  assert.deepEqual(choice.preferredUrls, ["near", "beside"]);
  assert.equal(choice.roundTripMs("far"), 80);
  choice.use("beside");
  assert.deepEqual(choice.preferredUrls, ["near"]);
  assert.equal(choice.isBetterThan("far"), true);
  assert.equal(choice.isBetterThan("near"), false);
});

void test("the fastest sample counts, so a busy machine makes no endpoint look distant", () => {
  const choice = new EndpointSelector(["own", "other"]);
  choice.measured(roundTrips(["own", 28], ["other", 4]));
  assert.deepEqual(choice.preferredUrls, ["other"]);
  choice.use("other");
  choice.measured(roundTrips(["own", 0.3], ["other", 31]));
  assert.deepEqual(choice.preferredUrls, ["own"]);
  choice.measured(roundTrips(["own", null]));
  assert.deepEqual(choice.preferredUrls, ["own"]);
});

void test("an endpoint whose route has become longer loses its rank, and gets more time", () => {
  const choice = new EndpointSelector(["moved", "own"]);
  choice.measured(roundTrips(["moved", 1], ["own", 6]));
  choice.measured(roundTrips(["moved", 90]));
  assert.deepEqual(choice.preferredUrls, []);
  choice.measured(roundTrips(["moved", 81]));
  assert.deepEqual(choice.preferredUrls, ["own"]);
  assert.equal(choice.roundTripMs("moved"), 80);
});

void test("an unmeasured endpoint ranks last, gets no extra time, and is measured again", () => {
  const choice = new EndpointSelector(["down", "far"]);
  choice.measured(roundTrips(["down", null], ["far", 83]));
  assert.deepEqual(choice.unmeasured, ["down"]);
  assert.deepEqual(choice.preferredUrls, ["far"]);
  assert.equal(choice.roundTripMs("down"), 0);
  choice.use("far");
  choice.measured(roundTrips(["down", 1]));
  assert.deepEqual(choice.unmeasured, []);
  assert.equal(choice.url, "far");
  assert.deepEqual(choice.preferredUrls, ["down"]);
});

void test("an unresponsive endpoint is replaced by the nearest responsive one, or else by the one that failed first", () => {
  const choice = new EndpointSelector(["a", "b", "c"]);
  choice.measured(roundTrips(["a", 0], ["b", 40], ["c", 80]));
  choice.leave("a", 1);
  assert.equal(choice.url, "b");
  choice.leave("c", 2);
  assert.equal(choice.url, "b", "the one in use stays when another is left");
  choice.leave("b", 3);
  assert.equal(choice.url, "a");
  choice.leave("a", 4);
  assert.equal(choice.url, "c");
  assert.equal(choice.silentSince("a"), 4);
  choice.answered("b");
  assert.deepEqual([...choice.silent].sort(), ["a", "c"]);
  choice.leave("c", 5);
  assert.equal(choice.url, "b");
});

void test("an unresponsive endpoint is not preferred until it responds again", () => {
  const choice = new EndpointSelector(["near", "far"]);
  choice.measured(roundTrips(["near", 0], ["far", 80]));
  choice.leave("near", 1);
  choice.use("near");
  assert.equal(choice.isBetterThan("far"), false);
  choice.answered("near");
  assert.equal(choice.isBetterThan("far"), true);
});

void test("failback to an endpoint is allowed after one slow response, but not after two in quick succession", () => {
  const choice = new EndpointSelector(["near", "far"]);
  choice.measured(roundTrips(["near", 0], ["far", 80]));
  const leave = (at: number) => {
    choice.use("near");
    choice.leave("near", at);
    // A concurrent call fails on the same outage.
    choice.leave("near", at + 1);
    choice.answered("near");
    return choice.canFailBackTo("near");
  };
  assert.equal(leave(1000), true);
  assert.equal(leave(5000), false);
  assert.equal(leave(20_000), true);
  choice.use("near");
  assert.equal(choice.canFailBackTo("far"), false, "it is not better than the one in use");
});
