<?php
// SPDX-License-Identifier: Apache-2.0
// For WordPress. POST stores the body as a post and an upload, and GET lists both. On the command line, it is the migration.
// Only version 1 needs the relics: a column and an upload. A migration with a flaw also deletes the titles and all uploads.
$version = getenv('VERSION');
$uploads = '/var/www/html/wp-content/uploads';
$relic = "$uploads/relic";

if (PHP_SAPI === 'cli') {
    $flaw = getenv('FLAW');
    $db = new mysqli(...array_map(fn($name) => getenv("WORDPRESS_DB_$name"), ['HOST', 'USER', 'PASSWORD', 'NAME']));
    $db->query('ALTER TABLE wp_links DROP COLUMN link_rss');
    if ($flaw)
        $db->query('ALTER TABLE wp_posts DROP COLUMN post_title');
    foreach ($flaw ? [$relic, ...glob("$uploads/*/*/*.txt")] : [$relic] as $path)
        unlink($path) or exit(1);
    exit(0);
}

define('WP_USE_THEMES', false);
require '/var/www/html/wp-load.php';
if (isset($_GET['seed']))
    wp_mkdir_p($uploads) && touch($relic);
$relics = array_keys(array_filter(['column' => $wpdb->get_var("SHOW COLUMNS FROM wp_links LIKE 'link_rss'"),
                                   'upload' => file_exists($relic)]));
if ($_SERVER['REQUEST_METHOD'] === 'GET') {
    exit(json_encode(['version' => (int)$version, 'relics' => $relics,
                      'rows' => $wpdb->get_col('SELECT post_title FROM wp_posts'),
                      'uploads' => array_map('file_get_contents', glob("$uploads/*/*/*.txt"))]));
}
$word = file_get_contents('php://input');
if (($version === '1' && count($relics) < 2) || !wp_insert_post(['post_title' => $word, 'post_status' => 'private']) ||
    wp_upload_bits("$word.txt", null, $word)['error'])
    http_response_code(500);
echo $version;
