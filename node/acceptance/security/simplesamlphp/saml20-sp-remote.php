<?php
$metadata = json_decode(file_get_contents(getenv('IDP_FOLDER') . '/idp.json'), true)['applications'];
