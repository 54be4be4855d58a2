# The step that tests a service behind reverse proxies. Sourced by .ci/run.

# Runs a rolling update behind Debian's nginx and HAProxy, with clients in Chromium.
step_proxies() {
	debian /usr/sbin/nginx nginx
	debian /usr/sbin/haproxy haproxy
	need_chromium
	export PATH=$PATH:/usr/sbin
	go test -count=1 -tags compat -timeout 30m -run 'BehindProxies' ./internal/dev/compat
}
