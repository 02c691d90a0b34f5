// Starts a Vendure shop with one product and one customer who has ordered it. When ready, prints a JSON line with the
// order and an API key.
//
// Usage: node shop.js PORT CUSTOMER_EMAIL

const { bootstrap, dummyPaymentHandler, manualFulfillmentHandler, DefaultLogger, LogLevel, LanguageCode } = require("@vendure/core");
const { populateInitialData } = require("@vendure/core/cli");

const [port, customer] = process.argv.slice(2);
const password = "superadmin";
const config = {
  apiOptions: { hostname: "127.0.0.1", port: Number(port), adminApiPath: "admin-api", shopApiPath: "shop-api" },
  authOptions: {
    tokenMethod: ["bearer", "api-key"],
    superadminCredentials: { identifier: "superadmin", password },
    requireVerification: false,
  },
  dbConnectionOptions: { type: "sqljs", synchronize: true },
  logger: new DefaultLogger({ level: LogLevel.Warn }),
  paymentOptions: { paymentMethodHandlers: [dummyPaymentHandler] },
  shippingOptions: { fulfillmentHandlers: [manualFulfillmentHandler] },
  customFields: {},
};

const initial = {
  defaultLanguage: LanguageCode.en,
  defaultZone: "Asia",
  countries: [{ name: "Japan", code: "JP", zone: "Asia" }],
  taxRates: [{ name: "Standard", percentage: 10 }],
  shippingMethods: [{ name: "Parcel", price: 500 }],
  paymentMethods: [{ name: "Card", handler: { code: dummyPaymentHandler.code, arguments: [{ name: "automaticSettle", value: "true" }] } }],
  collections: [],
};

const tokens = {};

async function ask(api, query, variables) {
  const headers = { "content-type": "application/json", ...(tokens[api] ? { authorization: `Bearer ${tokens[api]}` } : {}) };
  const answer = await fetch(`http://127.0.0.1:${port}/${api}`, { method: "POST", headers, body: JSON.stringify({ query, variables }) });
  tokens[api] = answer.headers.get("vendure-auth-token") ?? tokens[api];
  const { data, errors } = await answer.json();
  if (errors) throw new Error(JSON.stringify(errors));
  return data;
}

async function main() {
  await populateInitialData(await bootstrap(config), initial);
  const [admin, shop] = ["admin-api", "shop-api"];
  await ask(admin, `mutation { login(username: "superadmin", password: "${password}") { __typename } }`);
  const { createProduct: { id: productId } } = await ask(admin,
    `mutation { createProduct(input: { enabled: true, translations: [{ languageCode: en, name: "Mug", slug: "mug", description: "" }] }) { id } }`);
  const { createProductVariants: [{ id: variant }] } = await ask(admin,
    `mutation ($input: [CreateProductVariantInput!]!) { createProductVariants(input: $input) { id } }`,
    { input: [{ productId, sku: "MUG", price: 2400, stockOnHand: 9, translations: [{ languageCode: "en", name: "Mug" }] }] });
  await ask(shop, `mutation { addItemToOrder(productVariantId: "${variant}", quantity: 2) { __typename } }`);
  await ask(shop, `mutation { setCustomerForOrder(input: { firstName: "Hana", lastName: "Sato", emailAddress: "${customer}" }) { __typename } }`);
  await ask(shop, `mutation { setOrderShippingAddress(input: { streetLine1: "1-1", countryCode: "JP" }) { __typename } }`);
  const { eligibleShippingMethods: [{ id: parcel }] } = await ask(shop, "{ eligibleShippingMethods { id } }");
  await ask(shop, `mutation { setOrderShippingMethod(shippingMethodId: ["${parcel}"]) { __typename } }`);
  await ask(shop, `mutation { transitionOrderToState(state: "ArrangingPayment") { __typename } }`);
  const { addPaymentToOrder: order } = await ask(shop,
    `mutation { addPaymentToOrder(input: { method: "card", metadata: {} }) { ... on Order { code state } ... on ErrorResult { message } } }`);
  const { roles: { items: [{ id: role }] } } = await ask(admin, "{ roles { items { id } } }");
  const { createApiKey: { apiKey } } = await ask(admin,
    `mutation { createApiKey(input: { roleIds: ["${role}"], translations: [{ languageCode: en, name: "kaiwa" }] }) { apiKey } }`);
  process.stdout.write(`${JSON.stringify({ order, key: apiKey })}\n`);
}

main().catch((error) => {
  process.stderr.write(`${error.stack}\n`);
  process.exit(1);
});
