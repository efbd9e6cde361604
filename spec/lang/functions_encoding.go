package lang

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"net/url"
	"strings"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"github.com/novaplan/novaplan/internal/textfile"
)

// textFunc builds a function from one or two strings to a string. Errors are attributed to the first argument.
func textFunc(convert func(s, more string) (string, error), params ...string) function.Function {
	spec := &function.Spec{Type: function.StaticReturnType(cty.String)}
	for _, name := range params {
		spec.Params = append(spec.Params, function.Parameter{Name: name, Type: cty.String})
	}
	spec.Impl = func(args []cty.Value, _ cty.Type) (cty.Value, error) {
		more := ""
		if len(args) > 1 {
			more = args[1].AsString()
		}
		s, err := convert(args[0].AsString(), more)
		if err != nil {
			return cty.NilVal, function.NewArgError(0, err)
		}
		return cty.StringVal(s), nil
	}
	return function.New(spec)
}

var (
	base64Sha256Func = textFunc(func(s, _ string) (string, error) {
		return base64Hash(sha256.New)([]byte(s))
	}, "string")
	base64Sha512Func = textFunc(func(s, _ string) (string, error) {
		return base64Hash(sha512.New)([]byte(s))
	}, "string")
	urlDecodeFunc = textFunc(func(s, _ string) (string, error) { return url.QueryUnescape(s) }, "string")

	// base64GzipFunc produces cloud-config's gz+b64 file encoding.
	base64GzipFunc = textFunc(func(s, _ string) (string, error) {
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		if _, err := w.Write([]byte(s)); err != nil {
			return "", err
		}
		err := w.Close()
		return base64.StdEncoding.EncodeToString(packed.Bytes()), err
	}, "string")

	// textEncodeFunc is for PowerShell's -EncodedCommand, which wants UTF-16LE.
	textEncodeFunc = textFunc(func(s, name string) (string, error) {
		e, err := encodingNamed(name)
		return base64.StdEncoding.EncodeToString(textfile.Form{Encoding: e}.Encode([]byte(s))), err
	}, "string", "encoding")
)

func encodingNamed(name string) (textfile.Encoding, error) {
	for _, e := range []textfile.Encoding{textfile.UTF8, textfile.UTF16LE, textfile.UTF16BE} {
		if strings.EqualFold(name, e.String()) {
			return e, nil
		}
	}
	return 0, fmt.Errorf("the encoding %q isn't known: it is UTF-8, UTF-16LE or UTF-16BE", name)
}
