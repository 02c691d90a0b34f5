<?php
// Everyone is signed in as the `user` of idp.json, without a password.
$idp = json_decode(file_get_contents(getenv('IDP_FOLDER') . '/idp.json'), true);
$config = ['user' => array_merge(['exampleauth:StaticSource'], $idp['user'])];
