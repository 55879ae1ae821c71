/** What the users of each application do. The script of the same name starts and configures the application. */
import type { VisitorResponse } from "../../src/lab/dev/visitor.ts";
import type { User } from "./user.ts";

export interface Application {
  logIn(user: User, password: string): Promise<void>;
  /** Opens a form, stores `word` with it, and reads a page that shows the word. */
  visit(user: User, word: string): Promise<void>;
  /** Selects the stored words. */
  readonly wordsQuery: string;
}

/** The scripts create it. Each user has a session of its own. */
const account = "staff";
const redirectsTo = (target: RegExp) => (reported: VisitorResponse) =>
  300 <= reported.status && reported.status < 400 && target.test(reported.headers.location ?? "");
/** A complete page with `text` in it. */
const pageWith = (text: string) => new RegExp(`${text}.*</html>\\s*$`, "s");
const open = async (user: User, path: string, expected: RegExp) => ({
  path,
  html: await user.read(path, expected),
});

const django: Application = {
  async logIn(user, password) {
    const page = await open(user, "/admin/login/?next=/admin/", pageWith('name="username"'));
    await user.submit(page, { username: account, password }, redirectsTo(/^\/admin\/$/));
  },
  async visit(user, word) {
    const page = await open(user, "/admin/auth/group/add/", pageWith('id="group_form"'));
    await user.submit(page, { name: word }, redirectsTo(/^\/admin\/auth\/group\/$/), word);
    await user.read(`/admin/auth/group/?q=${word}`, pageWith(`field-__str__"><a [^>]*>${word}<`));
  },
  wordsQuery: "select name from auth_group",
};

/** Gitea's forms respond with the next address in JSON. */
const giteaTarget = ({ status, text }: VisitorResponse) =>
  status === 200 ? /^\{"redirect":"([^"]+\/issues\/\d+)"/.exec(text)?.[1] : undefined;

const gitea: Application = {
  async logIn(user, password) {
    const page = await open(user, "/user/login", pageWith('name="user_name"'));
    await user.submit(page, { user_name: account, password }, redirectsTo(/^\/$/));
    await user.send("POST", "/api/v1/user/repos", ({ status }) => status === 201, {
      headers: {
        authorization: `Basic ${btoa(`${account}:${password}`)}`,
        "content-type": "application/json",
      },
      body: JSON.stringify({ name: user.name, private: true }),
    });
  },
  async visit(user, word) {
    const page = await open(user, `/${account}/${user.name}/issues/new`, pageWith('name="title"'));
    const isRight = (reported: VisitorResponse) => giteaTarget(reported) !== undefined;
    const reported = await user.submit(page, { title: word, content: "text" }, isRight, word);
    await user.read(giteaTarget(reported) ?? "", pageWith(word));
  },
  wordsQuery: "select name from issue",
};

const kanboardPath = (controller: string, action: string) =>
  `/?controller=${controller}Controller&action=${action}`;
const kanboardProjects = new Map<User, string>();

const kanboard: Application = {
  async logIn(user) {
    const page = await open(user, kanboardPath("Auth", "login"), pageWith('name="username"'));
    await user.submit(page, { username: "admin", password: "admin" }, redirectsTo(/Dashboard/));
    const form = await open(user, kanboardPath("ProjectCreation", "create"), /name="name"/);
    const project = { name: user.name, identifier: "", task_limit: "0" };
    const { headers } = await user.submit(form, project, redirectsTo(/project_id=/));
    kanboardProjects.set(user, /project_id=\d+/.exec(headers.location ?? "")?.[0] ?? "");
  },
  async visit(user, word) {
    const project = kanboardProjects.get(user);
    const page = await open(user, `${kanboardPath("TaskCreation", "show")}&${project}`, /<\/form>\s*$/);
    const column = /name="column_id".*?value="(\d+)"/s.exec(page.html)?.[1] ?? "";
    await user.submit(page, { title: word, column_id: column }, redirectsTo(/BoardView/), word);
    // Kanboard redirects after an error too, and shows the outcome on the next page.
    const list = `${kanboardPath("TaskList", "show")}&${project}&search=${word}`;
    await user.read(list, pageWith(`Task created successfully.*>${word}<`));
  },
  wordsQuery: "select title from tasks",
};

/** Trac shows the error of one component as a warning, in a page with status 200. */
const tracPageWith = (text: string) => new RegExp(`^(?!.*id="warning").*${pageWith(text).source}`, "s");

const trac: Application = {
  async logIn(user, password) {
    const headers = { authorization: `Basic ${btoa(`${account}:${password}`)}` };
    await user.send("GET", "/login", redirectsTo(/./), { headers });
  },
  async visit(user, word) {
    const page = await open(user, "/newticket", tracPageWith('name="field_summary"'));
    const fields = { field_summary: word, action: "create", submit: "Create ticket" };
    const { headers } = await user.submit(page, fields, redirectsTo(/\/ticket\/\d+/), word);
    await user.read(/\/ticket\/\d+/.exec(headers.location ?? "")?.[0] ?? "", tracPageWith(word));
  },
  wordsQuery: "select summary from ticket",
};

export const applications = { django, gitea, kanboard, trac };
