package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
)

// archiveConfig is the block archive of server.hcl.
type archiveConfig struct {
	Dir       string
	Interval  time.Duration
	Keep      int // so many of the newest archives stay
	KeepDaily int // and the last one of each of so many days
}

func archiveSettings() []configSetting {
	return []configSetting{
		{"dir", cty.String, configPath(func(c *serverConfig) *string { return &c.Archive.Dir })},
		{"interval", cty.String,
			configDuration(time.Second, func(c *serverConfig) *time.Duration { return &c.Archive.Interval })},
		{"keep", cty.Number, configCount(1, func(c *serverConfig) *int { return &c.Archive.Keep })},
		{"keep_daily", cty.Number, configCount(0, func(c *serverConfig) *int { return &c.Archive.KeepDaily })},
	}
}

// configCount is a whole number of at least so much.
func configCount(least int64, field func(*serverConfig) *int) func(*configReader, cty.Value) error {
	const most = 100_000
	return func(r *configReader, v cty.Value) error {
		n, exact := v.AsBigFloat().Int64()
		if exact != 0 || n < least || n > most {
			return fmt.Errorf("%s: want a whole number from %d to %d", v.AsBigFloat().Text('g', 10), least, most)
		}
		*field(r.c) = int(n)
		return nil
	}
}

func (r *configReader) archive(block *hcl.Block) {
	a := &archiveConfig{Interval: time.Hour, Keep: 24, KeepDaily: 14}
	r.c.Archive = a
	r.content(block.Body, schemaOf(archiveSettings()), archiveSettings())
	if a.Dir == "" {
		r.bad(block.DefRange, "Missing dir", `archive wants the folder to write to: dir = "/var/backups/novaplan".`)
	}
}

// checkArchiveDir is for server -check only. A server that starts doesn't wait for a mount that may hang.
func (c *serverConfig) checkArchiveDir() hcl.Diagnostics {
	if c.Archive == nil {
		return nil
	}
	check := &configCheck{serverConfig: c}
	switch info, err := os.Stat(c.Archive.Dir); {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
		// The server makes the folder, and may run as another user.
	case err != nil:
		check.bad("dir", "The folder can't be used", "%s: %s.", c.Archive.Dir, errorOf(err))
	case !info.IsDir():
		check.bad("dir", "Not a folder", "%s is a file; name a folder for the archives.", c.Archive.Dir)
	}
	return check.diags
}
