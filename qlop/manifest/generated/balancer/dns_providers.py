"""Name the DNS providers that Debian's lego 4.9 contains. Its help also lists removed ones."""

from difflib import get_close_matches

DNS_PROVIDERS = frozenset({
    "allinkl", "arvancloud", "autodns", "bluecat", "checkdomain", "clouddns", "cloudns",
    "cloudxns", "conoha", "constellix", "desec", "digitalocean", "dnsmadeeasy", "dode",
    "domeneshop", "dreamhost", "duckdns", "dyn", "dynu", "easydns", "epik", "exec", "gandi",
    "gandiv5", "gcloud", "gcore", "glesys", "godaddy", "hetzner", "hostingde", "hosttech",
    "httpreq", "hurricane", "hyperone", "infomaniak", "internetbs", "inwx", "ionos", "iwantmyname",
    "joker", "lightsail", "loopia", "luadns", "mydnsjp", "mythicbeasts", "namecheap",
    "nearlyfreespeech", "netcup", "netlify", "nicmanager", "nifcloud", "njalla", "otc", "ovh",
    "pdns", "rackspace", "regru", "rfc2136", "rimuhosting", "route53", "safedns", "selectel",
    "servercow", "simply", "sonic", "stackpath", "variomedia", "vercel", "versio", "vscale",
    "vultr", "wedos", "yandex", "zoneee", "zonomi",
})  # fmt: skip


def provider_hint(name: str) -> str:
    """Return what to write instead of a provider that is not in the list."""
    close = get_close_matches(name, sorted(DNS_PROVIDERS), n=1, cutoff=0.85)
    other_ways = "use rfc2136, httpreq or exec, or remove dns so that the CA connects to port 80"
    return f"write {close[0]}, or {other_ways}" if close else other_ways
