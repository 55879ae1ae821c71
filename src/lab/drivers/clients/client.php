<?php
// A SQL client of the lab: `client.php pdo URL NAME`. See `../workload.ts` for what it does and prints.
[, , $url, $name] = $argv;
$address = parse_url($url);
$source = "pgsql:host={$address['host']};port={$address['port']};dbname=" . substr($address['path'], 1);

// PDO deallocates the statement when this function returns, and ignores the response.
function run($db, $sql, ...$values) {
  $statement = $db->prepare($sql);
  $statement->execute($values);
  return $statement->columnCount() ? $statement->fetchColumn() : "";
}

function work($db, $kind, $tag) {
  $insert = "insert into ledger (tag) values (?) returning id";
  if ($kind == 0) return run($db, $insert, $tag);
  $db->beginTransaction();
  $id = "";
  if ($kind == 3) {
    $id = run($db, $insert, $tag);
    run($db, "insert into lines (ledger_id, tag) values (?, ?)", $id, $tag);
  } else {
    $low = random_int(1, 199);
    $high = random_int($low + 1, 200);
    if ($kind == 1) run($db, "select balance from accounts where id = ? for update", $low);
    run($db, "update accounts set balance = balance - 1 where id = ?", $low);
    run($db, "update accounts set balance = balance + 1 where id = ?", $high);
    run($db, "insert into ledger (tag, low, high) values (?, ?, ?)", $tag, $low, $high);
  }
  $db->commit();
  return $id;
}

$db = null;
$n = 0;
do {
  $tag = "$name-$n";
  try {
    $db ??= new PDO($source, $address['user'], $address['pass']);
    echo "$tag ok " . work($db, $n % 4, $tag) . "\n";
  } catch (PDOException $error) {
    $state = $error->errorInfo[0] ?? "";
    echo "$tag ", preg_match('/^(?!08)\d/', $state) ? $state : "closed", "\n";
    try {
      if ($state != "40001") $db = null;
      elseif ($db->inTransaction()) $db->rollBack();
    } catch (PDOException) {
      $db = null;
    }
  }
  $n++;
} while (fgets(STDIN));
