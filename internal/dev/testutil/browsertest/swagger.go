package browsertest

import "fmt"

// CallInSwaggerUI sends a POST request from a page of Swagger UI on which no route is expanded yet. It returns the body
// of the response, as the page shows it. If body is empty, the request has the body that the page suggests.
func (t *Tab) CallInSwaggerUI(path string, parameters map[string]string, body string) string {
	t.tb.Helper()
	t.Click(fmt.Sprintf(`.opblock-post [data-path=%q]`, path))
	t.Wait(`document.querySelector(".opblock-section-request-body .highlight-code") !== null`)
	t.Click(".try-out__btn")
	t.Wait(`document.querySelector(".execute") !== null`)

	for name, value := range parameters {
		t.Fill(fmt.Sprintf(`[data-param-name=%q] input`, name), value)
	}
	if body != "" {
		t.Fill(".body-param__text", body)
	}
	t.Click(".execute")
	return t.Text(".live-responses-table .highlight-code pre")
}
