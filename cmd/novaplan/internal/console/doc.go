// Package console connects the user to a guest. Attach and PrintOutput serve the serial port, Proxy the display.
package console
