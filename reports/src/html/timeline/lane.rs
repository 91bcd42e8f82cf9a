//! One lane of the timeline as HTML: a heading, and tracks with bands or curves.
//!
//! Elements carry their times in milliseconds (`--a`, `--b`), and `timeline.css` turns these into
//! positions. So text has the same size at every width and zoom, and `timeline.js` needs no second
//! copy of the data.

use crate::chart::{Plot, escape, nice_ceiling};
use crate::formatting::grouped;
use mirror_checker::history::Site;
use std::fmt::Write as _;

/// A time in which something was so.
#[derive(Default)]
pub(super) struct Band {
    pub class: String,
    pub from_ms: u64,
    pub to_ms: u64,
    /// Shown if it fits before the next name. May be empty.
    pub name: String,
    /// Shown at the cursor, and as a tooltip. May be empty.
    pub description: String,
    /// In percent of the track; `None`: all of it.
    pub height: Option<usize>,
}

/// Values in buckets of equal length from the start of the run.
pub(super) struct Curves {
    /// One unit is a bucket.
    pub plot: Plot,
    pub bucket_ms: u64,
    /// The labels of the vertical axis from its bottom to its top, evenly spaced.
    pub scale: Vec<String>,
    /// What the cursor shows for each bucket.
    pub values: Vec<String>,
}

impl Curves {
    /// An area with a line on its top. Where a count is unknown there is no line, instead of a
    /// zero.
    pub fn from_counts(title: &str, class: &str, bucket_ms: u64, counts: &[Option<u64>]) -> Curves {
        let ceiling = nice_ceiling(counts.iter().flatten().copied().max().unwrap_or(0) as f64);
        let heights = counts.iter().map(|count| count.map(|count| count as f64 / ceiling));
        let mut plot = Plot::new(counts.len(), &format!("{title} over time"));
        plot.area(class, heights.clone());
        plot.steps("line max", heights);
        let top = match ceiling as u64 {
            top @ 1_000_000.. => format!("{} M", top / 1_000_000),
            top => grouped(top),
        };
        let values = counts.iter().map(|count| count.map_or("unknown".into(), grouped));
        Curves { plot, bucket_ms, scale: vec!["0".into(), top], values: values.collect() }
    }
}

pub(super) struct Lane {
    id: String,
    title: String,
    /// What follows the title.
    html: String,
}

impl Lane {
    /// `keys`: the legend, as CSS classes with their meanings.
    pub fn new(id: &str, title: &str, summary: &str, keys: &[(&str, &str)]) -> Lane {
        let mut html = format!("{}</span><span>", escape(summary));
        for (class, meaning) in keys {
            let _ = write!(html, "<span class=\"key {class}\">{}</span> ", escape(meaning));
        }
        Lane { id: id.into(), title: title.into(), html: html + "</span></figcaption>" }
    }

    /// The same lane as that of one of two clusters.
    pub fn for_site(self, site: Site) -> Lane {
        let id = if site == Site::B { format!("{}-b", self.id) } else { self.id };
        Lane { id, title: format!("{} of {site}", self.title), html: self.html }
    }

    pub fn bands(&mut self, label: &str, bands: &[Band]) {
        self.html += &track_of(label, bands);
    }

    pub fn curves(&mut self, curves: Curves) {
        let Curves { plot, bucket_ms, scale, values } = curves;
        let _ = write!(
            self.html,
            "<div class=\"track curves\"><div class=\"scale\"><span>{}</span></div><div \
             class=\"view\"><div class=\"buckets\" style=\"--a:0;--b:{}\" \
             data-values=\"{}\">{}</div></div></div>",
            scale.join("</span><span>"),
            values.len() as u64 * bucket_ms,
            escape(&values.join("|")),
            plot.finish()
        );
    }

    pub fn note(&mut self, text: &str) {
        let _ = write!(self.html, "<p class=\"note\">{}</p>", escape(text));
    }

    pub fn finish(self) -> String {
        let Lane { id, title, html } = self;
        format!(
            "<figure class=\"lane\" id=\"lane-{id}\"><figcaption><span><b>{title}</b> \
             {html}</figure>"
        )
    }
}

/// A track of bands. Those with names are in the order of time.
pub(super) fn track_of(label: &str, bands: &[Band]) -> String {
    let label = escape(label);
    let mut html = format!(
        "<div class=\"track\"><div class=\"track-label\" title=\"{label}\">{label}</div><div \
         class=\"view\">"
    );
    for Band { class, from_ms, to_ms, description, height, .. } in bands {
        let height = height.map(|height| format!(";height:{height}%")).unwrap_or_default();
        let _ = write!(
            html,
            "<i class=\"{class}\" style=\"--a:{from_ms};--b:{to_ms}{height}\" title=\"{}\"></i>",
            escape(description)
        );
    }
    let mut named = bands.iter().filter(|band| !band.name.is_empty()).peekable();
    while let Some(Band { from_ms, to_ms, name, .. }) = named.next() {
        let next = named.peek().map(|next| format!(";--next:{}", next.from_ms)).unwrap_or_default();
        let _ =
            write!(html, "<span style=\"--a:{from_ms};--b:{to_ms}{next}\">{}</span>", escape(name));
    }
    html + "</div></div>"
}
