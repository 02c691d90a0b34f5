<?php
// SimpleSAMLphp as the identity provider of test_saml.py and node/web/e2e/saml.spec.ts. The directory in `IDP_FOLDER`
// holds its keys and `idp.json`, which a test may rewrite between requests.
$folder = getenv('IDP_FOLDER');
$config = [
    'baseurlpath' => json_decode(file_get_contents("$folder/idp.json"), true)['url'] . '/',
    'certdir' => "$folder/",
    'tempdir' => $folder,
    'metadatadir' => __DIR__,
    'secretsalt' => 'only for tests',
    'timezone' => 'UTC',
    'logging.handler' => 'errorlog',
    'enable.saml20-idp' => true,
    'module.enable' => ['exampleauth' => true],
    'session.cookie.secure' => false,
    'session.phpsession.savepath' => $folder,
];
