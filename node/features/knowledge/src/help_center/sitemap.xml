<?xml version="1.0" encoding="UTF-8"?>
{% if entries -%}
<urlset xmlns="http://www.sitemaps.org/schemas/sitemap/0.9">
  {%- for entry in entries %}
  <url><loc>{{ entry.url }}</loc>{% if entry.updated %}<lastmod>{{ entry.updated }}</lastmod>{% endif %}</url>
  {%- endfor %}
</urlset>
{%- else -%}
<sitemapindex xmlns="http://www.sitemaps.org/schemas/sitemap/0.9">
  {%- for url in sitemaps %}
  <sitemap><loc>{{ url }}</loc></sitemap>
  {%- endfor %}
</sitemapindex>
{%- endif %}
