package config

import (
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec/lang"
)

// defaultUploadQuota is in bytes.
const defaultUploadQuota = 50 << 30

// UploadLimit returns how many bytes the uploaded images of one project may have together.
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
