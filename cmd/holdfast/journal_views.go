package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// viewTablesSQL lists the tables in the schemas that have positions of SQL views, except the journal's own tables.
const viewTablesSQL = `SELECT coalesce(string_agg(format('%I.%I', schemaname, tablename), ', ' ORDER BY schemaname, tablename), '')
FROM pg_tables WHERE schemaname IN (SELECT schemaname FROM pg_tables WHERE tablename = 'holdfast_projection')
AND NOT (tablename IN ('claim', 'command', 'events', 'fence', 'snapshot', 'version') AND schemaname IN (SELECT schemaname FROM pg_tables WHERE tablename = 'fence'))`

// noteViews warns about the views whose data a copy of a store lacks.
func noteViews(e *environment, text string, s open.Store) error {
	views, err := archive.RebuiltViews(e.ctx, s)
	if err == nil && len(views) > 0 {
		_, err = fmt.Fprintf(e.stderr, "The items of views are not copied. These views will handle all events again in the copy: %q\n", views)
	}
	if err != nil {
		return err
	}

	tables, err := sqlViewTables(e, text)
	if err != nil { // the journal can be copied anyway
		tables = fmt.Sprintf("they could not be listed (%v)", err)
	}
	if tables == "" && len(views) == 0 {
		return nil
	}

	if tables != "" {
		if _, err := fmt.Fprintf(e.stderr, "The tables of SQL views are not copied: %s. Copy them before you start the nodes, or the views are built again.\n", tables); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintln(e.stderr, "A view that is built again permanently lacks the events that KeepEvents has deleted. "+
		"See docs/how-to/restore-and-move-data.md.")
	return err
}

// sqlViewTables describes the tables in the database that app.Env.OpenView uses with a store. It returns "" if there are none.
func sqlViewTables(e *environment, text string) (tables string, err error) {
	if path, ok := open.File(text); ok {
		if _, err := os.Stat(path + ".views"); err != nil {
			return "", ignoreMissing(err)
		}
		return "all in " + path + ".views", nil
	}

	if !strings.HasPrefix(open.Name(text), "postgres") {
		return "", nil
	}
	db, err := open.View(text)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	err = db.QueryRowContext(e.ctx, viewTablesSQL).Scan(&tables)
	return tables, err
}
