<?php
// Part of labkit's stand-in for wordpress: settings from the environment, each also with _FILE.
function labkit_setting(string $name, string $otherwise): string
{
    $file = getenv("WORDPRESS_{$name}_FILE");
    if ($file !== false && $file !== '') {
        return rtrim(file_get_contents($file), "\r\n");
    }
    $value = getenv("WORDPRESS_$name");
    return $value === false ? $otherwise : $value;
}

define('DB_HOST', labkit_setting('DB_HOST', 'mysql'));
define('DB_USER', labkit_setting('DB_USER', 'example username'));
define('DB_PASSWORD', labkit_setting('DB_PASSWORD', 'example password'));
define('DB_NAME', labkit_setting('DB_NAME', 'wordpress'));
define('DB_CHARSET', labkit_setting('DB_CHARSET', 'utf8mb4'));
define('DB_COLLATE', labkit_setting('DB_COLLATE', ''));
foreach (['AUTH', 'SECURE_AUTH', 'LOGGED_IN', 'NONCE'] as $kind) {
    foreach (['KEY', 'SALT'] as $part) {
        // The entry point fills in a random secret when it copies this file.
        $own = hash('sha256', "$kind $part @SECRET@");
        define("{$kind}_$part", labkit_setting("{$kind}_$part", $own));
    }
}
$table_prefix = labkit_setting('TABLE_PREFIX', 'wp_');
define('WP_DEBUG', (bool) labkit_setting('DEBUG', ''));
if (strstr($_SERVER['HTTP_X_FORWARDED_PROTO'] ?? '', 'https')) {
    $_SERVER['HTTPS'] = 'on';
}
eval(labkit_setting('CONFIG_EXTRA', ''));
defined('WP_HTTP_BLOCK_EXTERNAL') || define('WP_HTTP_BLOCK_EXTERNAL', true);
if (!defined('ABSPATH')) {
    define('ABSPATH', __DIR__ . '/');
}
require_once ABSPATH . 'wp-settings.php';
