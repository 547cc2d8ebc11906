<?php
// Increments a counter for ever through the sentinels at the given ports.
require "php-nrk-predis/Autoloader.php";
Predis\Autoloader::register();

$sentinels = array_map(fn($port) => "tcp://127.0.0.1:$port?read_write_timeout=1", array_slice($argv, 1));
$options = ["replication" => "sentinel", "service" => "mymaster", "parameters" => ["read_write_timeout" => 1]];
$client = new Predis\Client($sentinels, $options);
while (true) {
    usleep(20000);
    try {
        $client->incr("php");
    } catch (Predis\PredisException $error) {
        // Predis forgets each sentinel that has failed once.
        $client = new Predis\Client($sentinels, $options);
    }
}
