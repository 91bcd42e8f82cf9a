mod any;
mod fast_path;
mod literal;
