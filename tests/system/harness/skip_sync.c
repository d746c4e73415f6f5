// With LD_PRELOAD, this library makes a program and its children sync nothing.
int fsync(int file) { return file < 0 ? -1 : 0; }
int fdatasync(int file) { return fsync(file); }
