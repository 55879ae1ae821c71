// A SQL client of the lab: `java Client.java MODE URL NAME`. See `../workload.ts` for what it does and prints.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.net.URI;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.Random;

public class Client {
  static final Random random = new Random();

  public static void main(String[] arguments) throws Exception {
    String protocol = arguments[0].equals("jdbc-simple") ? "simple" : "extended";
    URI address = new URI(arguments[1]);
    String[] login = address.getUserInfo().split(":", 2);
    String url = "jdbc:postgresql://" + address.getHost() + ":" + address.getPort() + address.getPath() + "?preferQueryMode=" + protocol;
    BufferedReader turns = new BufferedReader(new InputStreamReader(System.in));
    Connection session = null;
    int n = 0;
    do {
      String tag = arguments[2] + "-" + n;
      try {
        if (session == null) session = DriverManager.getConnection(url, login[0], login[1]);
        System.out.println(tag + " ok " + work(session, n % 4, tag));
      } catch (SQLException error) {
        String state = String.valueOf(error.getSQLState());
        System.out.println(tag + " " + (state.startsWith("08") ? "closed" : state));
        if (!state.equals("40001")) session = null;
        else if (!session.getAutoCommit()) session = rolledBack(session);
      }
      n++;
    } while (turns.readLine() != null);
  }

  static Connection rolledBack(Connection session) {
    try {
      session.rollback();
      return session;
    } catch (SQLException error) {
      return null;
    }
  }

  static String work(Connection session, int kind, String tag) throws SQLException {
    String insert = "insert into ledger (tag) values (?) returning id";
    session.setAutoCommit(kind == 0);
    if (kind == 0) return run(session, insert, tag);
    if (kind == 3) {
      String id = run(session, insert, tag);
      run(session, "insert into lines (ledger_id, tag) values (?, ?)", Long.valueOf(id), tag);
      session.commit();
      return id;
    }
    int low = 1 + random.nextInt(199);
    int high = low + 1 + random.nextInt(200 - low);
    if (kind == 1) run(session, "select balance from accounts where id = ? for update", low);
    run(session, "update accounts set balance = balance - 1 where id = ?", low);
    run(session, "update accounts set balance = balance + 1 where id = ?", high);
    run(session, "insert into ledger (tag, low, high) values (?, ?, ?)", tag, low, high);
    session.commit();
    return "";
  }

  static String run(Connection session, String sql, Object... values) throws SQLException {
    try (PreparedStatement statement = session.prepareStatement(sql)) {
      for (int at = 0; at < values.length; at++) statement.setObject(at + 1, values[at]);
      return statement.execute() && statement.getResultSet().next() ? statement.getResultSet().getString(1) : "";
    }
  }
}
