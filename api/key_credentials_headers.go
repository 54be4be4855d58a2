package api

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// credentialsOf returns a digest of everything in a request that may identify its user, or "" if there is nothing. Any
// unknown header counts, unless it only repeats the key or the tenant. The digest is stored in aliases and intents.
func credentialsOf(r *http.Request, key, tenant string) string {
	var parts []string
	for name, values := range r.Header {
		if !mayIdentifyUser(name) {
			continue
		}
		if name == "Cookie" {
			values = slices.DeleteFunc(strings.Split(strings.Join(values, ";"), ";"), isIncidentalCookie)
		}
		for _, value := range values {
			value = strings.TrimSpace(value)
			if value != "" && value != key && value != tenant {
				parts = append(parts, name+": "+withoutProof(r.Header, name, value))
			}
		}
	}
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		parts = append(parts, "certificate "+string(r.TLS.PeerCertificates[0].Raw))
	}
	for _, token := range r.URL.Query()[tokenParameter] {
		parts = append(parts, "token "+token)
	}

	if parts == nil {
		return ""
	}
	slices.Sort(parts)
	return shortDigest(append(parts, key)...)
}

// mayIdentifyUser reports whether a header is not known to have another purpose.
func mayIdentifyUser(header string) bool {
	if differsBetweenAttempts(header) || describesPath(header) || hasTimeOrNonce(header) {
		return false
	}
	switch header {
	case "Alt-Used", "Amz-Sdk-Request", "Digest", "Downlink", "Early-Data", "Max-Forwards", "Postman-Token", "Proxy-Connection",
		"Request-Context", "Rtt", "Save-Data", "Sw8", "X-Amz-Content-Sha256", "X-Dynatrace", "X-Envoy-Decorator-Operation",
		"X-Envoy-Original-Path", "X-Forwarded-Prefix", "X-Original-Uri", "X-Requested-With":
		return false
	case "Ect": //nolint:misspell // the effective connection type
		return false
	case "Dpop", "X-Csrf-Token", "X-Csrftoken", "X-Xsrf-Token": // they only accompany a token or a cookie
		return false
	}

	first, _, _ := strings.Cut(header, "-")
	switch first {
	case "Accept", "Cache", "Content", "Dnt", "Expect", "If", "Keep", "Origin", "Pragma", "Priority", "Referer", "Sec", "Te", "Upgrade":
		return false
	}
	for word := range strings.SplitSeq(header, "-") {
		switch word {
		case "Attempt", "Attempts", "Count", "Deadline", "Redelivery", "Retried", "Retries", "Retry", "Retrycount", "Timeout", "Version",
			"Correlation", "Correlationid", "Reqid", "Requestid", "Span", "Spanid", "Trace", "Traceid", "Traceparent", "Tracer":
			return false
		}
	}
	return !hasAffix(header, strings.HasSuffix, "-Invocation-Id", "-Req-Id", "-Request-Id", "-Request-Uuid", "-User-Agent") &&
		!hasAffix(header, strings.HasSuffix, "-Delivery", "-Delivery-Id", "Message-Id", "Svix-Id", "Webhook-Id") &&
		!hasAffix(header, strings.HasPrefix, "Cf-Ip", "Cloudfront-Is-", "X-Amzn-Tls-", "X-Cloudtasks-Task", "X-Instana-", "X-Newrelic-",
			"X-Stainless-", "X-Vercel-Ip-")
}

// hasTimeOrNonce reports whether a header has the time of an attempt, or a value that is used once.
func hasTimeOrNonce(header string) bool {
	switch header[strings.LastIndexByte(header, '-')+1:] {
	case "Date", "Datetime", "Time", "Ts":
		return true
	}
	return strings.Contains(header, "Timestamp") || strings.Contains(header, "Nonce") || strings.HasSuffix(header, "-Sent-At")
}

// isIncidentalCookie reports whether a cookie belongs to a proxy or a script, which keep changing it.
func isIncidentalCookie(cookie string) bool {
	name, _, _ := strings.Cut(strings.TrimSpace(cookie), "=")
	switch name {
	case "AWSALB", "AWSALBCORS", "AWSALBTG", "AWSALBTGCORS", "AWSELB", "AWSELBCORS", "GCILB", "GCLB", "INGRESSCOOKIE", "ROUTEID", "SERVERID",
		"__cf_bm", "__cflb", "_cfuvid", "ak_bmsc", "bm_sv", "cf_clearance":
		return true
	case "_clck", "_clsk", "_dd_s", "_fbp", "_ga", "_gat", "_gid", "_uetsid", "_uetvid", "XSRF-TOKEN", "csrftoken":
		return true
	}
	return hasAffix(name, strings.HasPrefix, "ARRAffinity", "ASLBSA", "AWSALBAPP-", "ApplicationGatewayAffinity", "BIGipServer") ||
		hasAffix(name, strings.HasPrefix, "__hs", "__utm", "_ga_", "_gat_", "_gcl_", "_hj", "_pk_", "AMP_", "ph_phc_")
}

func hasAffix(name string, has func(name, affix string) bool, affixes ...string) bool {
	return slices.ContainsFunc(affixes, func(affix string) bool { return has(name, affix) })
}

var (
	// timeParameter matches the parameter of a signature that makes it differ in each attempt.
	timeParameter = regexp.MustCompile(`(?i)(^|[ ,;])(t|ts|created|nonce|oauth_nonce)=`)
	// proofParameter matches the parameters of a signature that do not identify its signer.
	proofParameter = regexp.MustCompile(`(?i)(^|[ ,;])` +
		`(t|ts|created|expires|c?nonce|nc|response|mac|sig\d*|signature|[hv]\d|sha\d+|oauth_(nonce|signature|timestamp))=("[^"]*"|[^ ,;]*)`)
	// bareProof matches a hash of at least 160 bits in hexadecimal or base64, with an optional version.
	bareProof = regexp.MustCompile(`^(v\d,)?[\w+/-]{27,}=*$`)
)

// withoutProof removes the parts of a signature that a client calculates for each attempt. What remains, such as the ID of
// a key, identifies the signer. A signature without a time or a nonce is the same in each attempt, and counts as a whole.
func withoutProof(all http.Header, name, value string) string {
	isAuthorization := name == "Authorization" &&
		hasAffix(value, strings.HasPrefix, "AWS4-HMAC-SHA256 ", "Digest ", "Hawk ", "OAuth ", "Signature ")
	if !isAuthorization && !strings.Contains(name, "Signature") {
		return value
	}

	timed := timeParameter.MatchString(value) || all.Get("Signature-Input") != ""
	for other := range all {
		timed = timed || hasTimeOrNonce(other)
	}
	switch {
	case !timed:
		return value
	case strings.HasSuffix(name, "Signature") && bareProof.MatchString(value):
		return ""
	}
	return proofParameter.ReplaceAllString(value, "")
}
