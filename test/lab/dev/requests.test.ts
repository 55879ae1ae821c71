/** The requests of a drill: given by the user, or discovered in pages and OpenAPI documents. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { formsIn, hiddenFieldsIn, linksIn, linksInJson, templateOf } from "../../../src/lab/dev/html-page.ts";
import { templatesIn, uploadsIn } from "../../../src/lab/dev/openapi.ts";
import {
  parseRequest,
  type RequestTemplate,
  routeOf,
  variantsOf,
} from "../../../src/lab/dev/request-template.ts";

test("a request is parsed from the user's notation, and a mistake shows the expected form", () => {
  assert.deepEqual(parseRequest("/todos?x=1"), {
    method: "GET",
    path: "/todos?x=1",
    headers: {},
    body: null,
  });
  assert.deepEqual(parseRequest('post /todos {"title":"tea"}'), {
    method: "POST",
    path: "/todos",
    headers: { "content-type": "application/json" },
    body: '{"title":"tea"}',
  });
  const mistake = parseRequest("todos");
  assert.ok(typeof mistake === "string");
  assert.match(mistake, /^"todos" is not a valid request: use a form such as GET \/todos/);
});

test("request variants with the most {unique} placeholders come first, and dates, numbers and IDs are unchanged", () => {
  const json = parseRequest(
    'POST /u {"name":"tea","mail":"a@b.c","at":"2030-01-01","n":1}',
  ) as RequestTemplate;
  assert.deepEqual(
    variantsOf(json).map(({ body }) => body),
    [
      '{"name":"{unique}","mail":"{unique}@example.com","at":"2030-01-01","n":1}',
      '{"name":"{unique}","mail":"a@b.c","at":"2030-01-01","n":1}',
      '{"name":"tea","mail":"{unique}@example.com","at":"2030-01-01","n":1}',
      json.body,
    ],
  );
  const form = parseRequest("POST /u title=tea&n=1") as RequestTemplate;
  assert.deepEqual(
    variantsOf(form).map(({ body }) => body),
    ["title={unique}&n=1", "title=tea&n=1"],
  );
  const nested = parseRequest('POST /u {"id":"1","issue":{"tags":["tea"]}}') as RequestTemplate;
  assert.equal(variantsOf(nested)[0]?.body, '{"id":"1","issue":{"tags":["{unique}"]}}');
  const given = parseRequest('POST /u {"title":"{unique}"}') as RequestTemplate;
  assert.deepEqual(variantsOf(given), [given]);
});

test("IDs in a path do not create separate routes", () => {
  assert.equal(routeOf("GET", "/todos/17?x=1"), "GET /todos/:id");
  assert.equal(routeOf("PUT", "/a/0b0f1c9e-1c1e-4b3a-9a5e-3d1f2b6c7d8e/b"), "PUT /a/:id/b");
});

const page = `<a href="/todos?done=1&amp;x=2">x</a> <a href='other'>y</a> <a href="https://else.example/">z</a>
  <a href="/logout">bye</a> <a href="/a.css">c</a>
  <form method="post" action="/todos"><input type="hidden" name="csrf" value="t&amp;1"><input name="title">
    <input type=email name=mail><select name="kind"><option value="b">B</option></select><button>Add</button></form>
  <form action="/search"><input name="q"></form>
  <form method="post" action="/account/delete"><input name="why"></form>
  <form method="post" action="/photos"><input type="file" name="photo"></form>`;

test("only same-service links are followed, and forms are filled in unless they delete, pay or upload", () => {
  assert.deepEqual(linksIn(page, "/"), ["/todos?done=1&x=2", "/other"]);
  const shapes = formsIn(page, "/").map((form) => templateOf(form, "/"));
  assert.deepEqual(
    shapes.map((shape) => shape && [shape.path, shape.body]),
    [["/todos", "title=tea&mail=visitor%40example.com&kind=b"], null, null, null],
  );
  assert.deepEqual(hiddenFieldsIn(page, "/", "/todos"), [["csrf", "t&1"]]);
});

test("an API's root document yields its same-service links, without templated IDs", () => {
  const entry = {
    todos: "http://localhost:8080/todos?page=1",
    one: "http://localhost:8080/todos/{id}",
    _links: { users: { href: "/users" }, out: { href: "/logout" }, docs: { href: "https://else.example/" } },
    note: "a/b",
  };
  assert.deepEqual(linksInJson(JSON.stringify(entry), "/"), ["/todos?page=1", "/users"]);
});

test("an OpenAPI document yields requests with all required fields", () => {
  const document = {
    openapi: "3.1.0",
    servers: [{ url: "https://shop.example/api" }],
    paths: {
      "/todos": {
        get: {
          parameters: [
            { in: "query", name: "limit", required: true, schema: { type: "integer", minimum: 5 } },
          ],
        },
        post: {
          requestBody: { content: { "application/json": { schema: { $ref: "#/components/schemas/Todo" } } } },
        },
      },
      "/todos/{id}": { get: {} },
      "/photos": { post: { requestBody: { content: { "multipart/form-data": {} } } } },
    },
    components: {
      schemas: {
        Todo: {
          type: "object",
          required: ["title", "count"],
          properties: {
            id: { type: "string", readOnly: true },
            title: { type: "string", minLength: 5 },
            count: { type: "integer" },
            kind: { enum: ["a", "b"] },
            parent: { $ref: "#/components/schemas/Todo" },
          },
        },
      },
    },
  };
  assert.deepEqual(
    templatesIn(document).map(({ method, path, body }) => [method, path, body]),
    [
      ["GET", "/api/todos?limit=5", null],
      ["POST", "/api/todos", '{"title":"tea--","count":1,"kind":"a"}'],
    ],
  );
  assert.deepEqual(uploadsIn(document), ["POST /api/photos"]);
  assert.deepEqual(templatesIn("nonsense"), []);
});
