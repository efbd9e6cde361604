package auditlog

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"os"
	"time"
)

// Sink writes lines, each of which ends with a newline.
type Sink func(lines iter.Seq[[]byte]) error

// File returns a sink that appends to a file. It opens the file for each batch, so rotating it needs no signal.
func File(path string) Sink {
	return func(lines iter.Seq[[]byte]) error {
		file, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
		out := bufio.NewWriter(file) // It keeps its first error for Flush.
		if endsInMidLine(file) {
			_ = out.WriteByte('\n')
		}
		for line := range lines {
			_, _ = out.Write(line)
		}
		return errors.Join(out.Flush(), file.Sync(), file.Close())
	}
}

// endsInMidLine reports whether a crash or a full disk has cut off the last line of a file.
func endsInMidLine(file *os.File) bool {
	if _, err := file.Seek(-1, io.SeekEnd); err != nil {
		return false
	}
	var last [1]byte
	_, err := file.Read(last[:])
	return err == nil && last[0] != '\n'
}

const (
	syslogPriority = 10<<3 | 6 // authpriv.info
	syslogTimeout  = 5 * time.Second
)

// Syslog returns a sink that sends to the machine's syslog daemon, at a datagram socket such as /dev/log. Unlike
// log/syslog, it doesn't wait for ever for a daemon that hangs.
func Syslog(socket string) Sink {
	return func(lines iter.Seq[[]byte]) error {
		conn, err := net.Dial("unixgram", socket)
		if err != nil {
			return err
		}
		defer conn.Close()
		for line := range lines {
			now := time.Now()
			if err := conn.SetDeadline(now.Add(syslogTimeout)); err != nil {
				return err
			}
			_, err := fmt.Fprintf(conn, "<%d>%s novaplan-audit: %s", syslogPriority, now.Format(time.Stamp), line)
			if err != nil {
				return err
			}
		}
		return nil
	}
}
