<?php
$idp = json_decode(file_get_contents(getenv('IDP_FOLDER') . '/idp.json'), true);
$metadata['urn:example:idp'] = $idp['options'] + [
    'host' => '__DEFAULT__',
    'auth' => 'user',
    'privatekey' => 'first.key',
    'certificate' => 'first.crt',
    'NameIDFormat' => 'urn:oasis:names:tc:SAML:2.0:nameid-format:persistent',
    'simplesaml.nameidattribute' => 'uid',
];
