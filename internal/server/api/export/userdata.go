package export

import (
	"compress/gzip"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// maxUserData bounds the different user data of one export, which is all held in memory.
const maxUserData = 64 << 20

// userData is a text that one or more instances have, in a file.
type userData struct {
	expression string // empty if the language can't read the file
	sealed     spec.Secret
	warning    string
}

// writeUserData puts an instance's user data into a file, unless an earlier instance has the same.
func (f *Folder) writeUserData(in *spec.Instance) error {
	if in.UserData.IsZero() {
		return nil
	}
	data, known := f.opened[string(in.UserData.HMAC)]
	if !known {
		var err error
		if data, err = f.openUserData(in); err != nil {
			return fmt.Errorf("the user data of %s: %w", f.was[in.Address], err)
		}
		f.opened[string(in.UserData.HMAC)] = data
	}
	in.UserData, f.userData[in.Address] = data.sealed, data.expression
	if data.warning != "" {
		f.warn(in.Address, data.warning)
	}
	return nil
}

func (f *Folder) openUserData(in *spec.Instance) (data userData, err error) {
	sent, err := f.secrets.Open(in.UserData)
	if err != nil {
		return data, err
	}
	text, path := unpacked(sent), "user-data/instance."+in.Address.Label()
	isText := utf8.ValidString(text) && len(normalText(text)) <= spec.MaxUserData
	switch {
	case !isText:
		text, data.warning = sent, "Its user data is not text, so a rebuild would go without. It is in "+path+"."
	case text != normalText(text):
		text, data.warning = normalText(text), "Its user data is written with composed Unicode characters (NFC)."
	case text != sent:
		data.warning = "Its user data was compressed, and is written as text."
	}
	f.userDataBytes += len(text)
	if f.userDataBytes > maxUserData {
		return data, &wire.Error{
			Code: wire.CodeTooLarge, Message: fmt.Sprintf("an export has %d MiB of user data at most", maxUserData>>20),
		}
	}
	f.Files = append(f.Files, wire.ExportFile{Path: path, Content: []byte(text), Secret: true})
	if !isText || text == "" {
		return data, nil
	}
	data.expression = "file(" + hcltext.Quote(path) + ")"
	if strings.ContainsAny(text, "\r\x00\ufeff") { // The function file would take these out, or refuse them.
		data.expression = "base64decode(filebase64(" + hcltext.Quote(path) + "))"
	}
	data.sealed, err = f.secrets.Seal(text)
	return data, err
}

// unpacked returns the content of gzipped user data, which means the same to a guest. Other data is left as it is.
func unpacked(data string) string {
	r, err := gzip.NewReader(strings.NewReader(data))
	if err != nil {
		return data
	}
	text, err := io.ReadAll(io.LimitReader(r, spec.MaxUserData+1))
	if err != nil || len(text) > spec.MaxUserData {
		return data
	}
	return string(text)
}
