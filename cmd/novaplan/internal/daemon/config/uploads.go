package config

import (
	"errors"

	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec/lang"
)

// defaultUploadQuota is in bytes.
const defaultUploadQuota = 50 << 30

// UploadLimit returns how many bytes the uploads, downloads and conversions of one stack may have together.
func (c *Config) UploadLimit() int64 {
	if c.UploadQuota == nil {
		return defaultUploadQuota
	}
	return *c.UploadQuota
}

func setUploadQuota(r *reader, v cty.Value) error {
	size, err := lang.ParseSize(v.AsString())
	r.c.UploadQuota = new(int64(size) << 20)
	return err
}

func setImageSources(r *reader, v cty.Value) error {
	r.c.ImageSources = []disk.SourceRule{} // An empty list allows nothing.
	for _, entry := range v.AsValueSlice() {
		if entry.IsNull() {
			return errors.New("an entry is null")
		}
		rule, err := disk.ParseSourceRule(entry.AsString())
		if err != nil {
			return err
		}
		r.c.ImageSources = append(r.c.ImageSources, rule)
	}
	return nil
}
