<?= "PHP answers " . $_SERVER["REQUEST_URI"] ?>
