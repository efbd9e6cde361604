package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/archive"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func archiveAttributes() []attribute {
	return []attribute{
		{ArchiveDir, cty.String, setPath(func(c *Config) *string { return &c.Archive.Dir })},
		{"interval", cty.String,
			setDuration(time.Second, func(c *Config) *time.Duration { return &c.Archive.Interval })},
		{"keep", cty.Number, setCount(1, func(c *Config) *int { return &c.Archive.Keep })},
		{"keep_daily", cty.Number, setCount(0, func(c *Config) *int { return &c.Archive.KeepDaily })},
	}
}

// setCount returns a setter for a whole number with a lower bound.
func setCount(least int64, field func(*Config) *int) func(*reader, cty.Value) error {
	const most = 100_000
	return func(r *reader, v cty.Value) error {
		n, exact := v.AsBigFloat().Int64()
		if exact != 0 || n < least || n > most {
			return fmt.Errorf("%s: want a whole number from %d to %d", v.AsBigFloat().Text('g', 10), least, most)
		}
		*field(r.c) = int(n)
		return nil
	}
}

// defaultSchedule returns the schedule of an archive block that has only a dir.
func defaultSchedule(dir string) archive.Schedule {
	return archive.Schedule{Dir: dir, Interval: time.Hour, Keep: 24, KeepDaily: 14}
}

// LocalArchives returns the schedule of a server with KeepsArchives. Its service may write to that folder.
func (c *Config) LocalArchives() archive.Schedule {
	return defaultSchedule(filepath.Join(c.DataDir, "archives"))
}

func (r *reader) readArchive(block *hcl.Block) {
	a := new(defaultSchedule(""))
	r.c.Archive = a
	r.readBody(block.Body, schemaOf(archiveAttributes()), archiveAttributes())
	if a.Dir == "" {
		r.errorf(block.DefRange, "Missing dir", `archive wants the folder to write to: dir = "/var/backups/novaplan".`)
	}
}

// CheckArchiveDir checks the archive folder. Only server -check calls it, because a starting server must not wait for a
// hanging mount.
func (c *Config) CheckArchiveDir() hcl.Diagnostics {
	if c.Archive == nil {
		return nil
	}
	check := &checker{Config: c}
	switch info, err := os.Stat(c.Archive.Dir); {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
		// The server makes the folder, and may run as another user.
	case err != nil:
		check.errorf("dir", "The folder can't be used", "%s: %s.", c.Archive.Dir, render.WithoutPath(err))
	case !info.IsDir():
		check.errorf("dir", "Not a folder", "%s is a file; name a folder for the archives.", c.Archive.Dir)
	}
	return check.diags
}
