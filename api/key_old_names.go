package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/call/requestlog"
	"github.com/holdfast-go/holdfast/internal/encoding/unicode15"
)

// Old stored data: releases up to 15 named the attempts of some requests by a digest of their headers. This file
// reproduces that name, so that a retry still finds their responses. The lists of headers are part of the stored format, and
// must not change. They never separate two requests: a retry that finds nothing under this name continues under anyHeaders.

// anyHeaders replaces the digest in the seriesName of this release's attempts.
const anyHeaders = "*"

// hadHeadersInName reports whether earlier releases have named the attempts of a request by its headers.
func (m *Mux) hadHeadersInName(r *http.Request) bool {
	return CallerOf(r.Context()).User == "" || m.Read != nil
}

// findOldSeries returns the last part of the seriesName of a request for which hadHeadersInName is true. It is anyHeaders
// unless an earlier release has started an attempt.
func (k *key) findOldSeries(ctx context.Context, r *http.Request) (string, error) {
	// Release 15 nodes: this record leads them to the attempts of this release. A read will be enough without them.
	headers := headersDigest(r)
	first, err := requestlog.Put(ctx, k.log, k.seriesName(r, k.owner, headers), attemptStart{Sender: anyHeaders})
	return cmp.Or(first.Sender, headers), err
}

// rawHeadersDigest is like headersDigest, but includes the headers of proxies.
func rawHeadersDigest(r *http.Request) string {
	var text strings.Builder
	if host := hostNameOf(r.Host); host != noSite {
		fmt.Fprintln(&text, host)
	}

	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		fmt.Fprintf(&text, "%x\n", r.TLS.PeerCertificates[0].Raw)
	}
	text.WriteString(unicode15.Sprintf("%q\n", r.URL.Query()[tokenParameter]))
	header := r.Header.Clone()
	for name := range header {
		if differsBetweenAttempts(name) {
			delete(header, name)
		}
	}
	_ = header.Write(&text) // sorted by name
	return digest(text.String())
}

// noSite is the result of hostNameOf for a host that is an address.
const noSite = "localhost"

// hostNameOf returns the name in a Host header, or noSite for an address.
func hostNameOf(host string) string {
	name := (&url.URL{Host: host}).Hostname()
	if _, err := netip.ParseAddr(name); err == nil {
		return noSite
	}
	return name
}

func differsBetweenAttempts(header string) bool {
	switch header {
	case httpapi.IdempotencyHeader, "Accept-Encoding", "Connection", "Content-Length", "Content-Type", "Date", "Prefer", "User-Agent", "Via",
		"Traceparent", "Tracestate", "Sentry-Trace", "B3", "X-Amzn-Trace-Id", "X-Cloud-Trace-Context", "X-Correlation-Id", "X-Request-Id", "X-Request-Start", "Cf-Ray":
		return true
	}
	return strings.HasPrefix(header, "X-B3-") || strings.HasPrefix(header, "X-Datadog-")
}

// headersDigest returns the last part of the seriesName that releases 14 and 15 have given a request.
func headersDigest(r *http.Request) string {
	client := *r
	client.Header = r.Header.Clone()
	maps.DeleteFunc(client.Header, func(name string, _ []string) bool { return describesPath(name) })
	for _, site := range forwardedSites(r) {
		client.Header.Add("X-Forwarded-Host", site)
	}
	return rawHeadersDigest(&client)
}

// forwardedSites returns the host names that proxies have reported, other than the request's own.
func forwardedSites(r *http.Request) []string {
	hosts := strings.Split(strings.Join(r.Header.Values("X-Forwarded-Host"), ","), ",")
	forwarded := strings.Join(r.Header.Values("Forwarded"), ",")
	for pair := range strings.FieldsFuncSeq(forwarded, func(c rune) bool { return c == ',' || c == ';' }) {
		if name, value, _ := strings.Cut(pair, "="); strings.EqualFold(strings.TrimSpace(name), "host") {
			hosts = append(hosts, value)
		}
	}

	var sites []string
	for _, host := range hosts {
		site := hostNameOf(strings.Trim(host, `" `))
		if site != "" && site != noSite && site != hostNameOf(r.Host) && !slices.Contains(sites, site) {
			sites = append(sites, site)
		}
	}
	return sites
}

// describesPath reports whether headersDigest omits a header that rawHeadersDigest includes.
func describesPath(header string) bool {
	switch header {
	case // the client's address
		"Forwarded", "X-Forwarded-For", "X-Original-Forwarded-For", "X-Real-Ip", "X-Real-Port", "X-Client-Ip",
		"X-Cluster-Client-Ip", "True-Client-Ip", "Cf-Connecting-Ip", "Cf-Connecting-Ipv6", "Cf-Pseudo-Ipv4",
		"Cloudfront-Viewer-Address", "Fastly-Client-Ip", "Fly-Client-Ip", "X-Azure-Clientip", "X-Azure-Socketip",
		"X-Envoy-External-Address", "X-Envoy-Internal", "X-Vercel-Forwarded-For":
		return true
	case // the location of that address
		"Cf-Ipcountry", "Cloudfront-Viewer-Asn", "Cloudfront-Viewer-City", "Cloudfront-Viewer-Country",
		"Cloudfront-Viewer-Country-Name", "Cloudfront-Viewer-Country-Region", "Cloudfront-Viewer-Country-Region-Name",
		"Cloudfront-Viewer-Latitude", "Cloudfront-Viewer-Longitude", "Cloudfront-Viewer-Metro-Code",
		"Cloudfront-Viewer-Postal-Code", "Cloudfront-Viewer-Time-Zone":
		return true
	case // the proxy, and the connection to it
		"X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Proto", "X-Forwarded-Scheme", "X-Forwarded-Server",
		"X-Forwarded-Ssl", "X-Scheme", "Cdn-Loop", "Cf-Visitor", "Cloudfront-Forwarded-Proto",
		"Cloudfront-Viewer-Http-Version", "Cloudfront-Viewer-Tls", "Fastly-Ff", "Fly-Region", "X-Azure-Requestchain":
		return true
	case // the ID, time or number of an attempt
		"Baggage", "Newrelic", "Request-Id", "Uber-Trace-Id", "Fly-Request-Id", "X-Amz-Cf-Id", "X-Appgw-Trace-Id",
		"X-Arr-Log-Id", "X-Azure-Ref", "X-Kong-Request-Id", "X-Queue-Start", "X-Timer", "X-Unique-Id", "X-Varnish",
		"X-Vercel-Id", "X-Envoy-Attempt-Count", "X-Envoy-Expected-Rq-Timeout-Ms", "X-Stainless-Retry-Count":
		return true
	}
	return false
}
