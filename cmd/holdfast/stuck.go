package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
)

type stuckCmd struct {
	API  api  `embed:""`
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements the command.
func (c *stuckCmd) Run(e *environment) error {
	raw, err := c.API.call(e, "/cluster/entities/stuck", nil)
	if err != nil {
		return asUsage(err)
	}
	if c.JSON {
		return printJSON(e.stdout, raw)
	}

	var a struct {
		Node     nodeRef
		Entities []httpapi.StuckEntity
	}
	if err := json.Unmarshal(raw, &a); err != nil {
		return fmt.Errorf("the response cannot be read: %w", err)
	}
	if len(a.Entities) == 0 {
		_, err = fmt.Fprintf(e.stdout, "No entity of %s is stuck. Other nodes were not checked.\n", a.Node.String())
		return err
	}

	t := table{{"TYPE", "ENTITY", "SHARD", "METHOD", "FOR", "WAITING"}}
	for _, s := range a.Entities {
		running := (time.Duration(s.ForMs) * time.Millisecond).Round(time.Second)
		t = append(t, []string{s.Type, s.ID, fmt.Sprint(s.Shard), s.Method, running.String(), fmt.Sprint(s.Waiting)})
	}
	_, err = fmt.Fprintf(e.stdout, "%s\nThese are the entities of %s. 'holdfast free TYPE ENTITY' frees one.\n", t, a.Node.String())
	return err
}

type freeCmd struct {
	Type   string `arg:"" help:"Entity type."`
	Entity string `arg:"" help:"Id of the entity."`

	order `embed:""`
}

// Run implements the command.
func (c *freeCmd) Run(e *environment) error {
	path := "/cluster/entities/" + url.PathEscape(c.Type) + "/" + url.PathEscape(c.Entity)
	return c.send(e, http.MethodPut, path, httpapi.OrderRequest{Operation: "free"})
}
