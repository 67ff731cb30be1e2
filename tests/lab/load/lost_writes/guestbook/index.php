<?php
// A guestbook in MariaDB. A form is posted to /, which redirects to the list of all entries.
try {
    $database = new PDO("mysql:host=db;dbname=guestbook", "root", "example", [PDO::ATTR_TIMEOUT => 2]);
    $database->exec("CREATE TABLE IF NOT EXISTS entries (message TEXT)");
    if ($_SERVER["REQUEST_METHOD"] === "POST") {
        $database->prepare("INSERT INTO entries VALUES (?)")->execute([$_POST["message"]]);
        header("Location: /", true, 303);
        exit;
    }
    foreach ($database->query("SELECT message FROM entries")->fetchAll() as $entry) {
        echo "<p>", htmlspecialchars($entry["message"]), "</p>\n";
    }
} catch (PDOException $error) {
    http_response_code(503);
}
