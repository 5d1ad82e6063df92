"""The names of classes and fields in stored ids. They are written out, so that code can change."""
